# Build the image with: docker build -f packaging/Dockerfile -t pgherd:0.8.0 .
# docs/kubernetes.md describes how to run it.
FROM golang:1.26-bookworm AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# COMMIT is what scripts/version.sh prints. pgherd reports it after its release number.
ARG COMMIT
RUN go build -trimpath -buildvcs=false -ldflags "-s -X main.commit=$COMMIT" -o /pgherd ./cmd/pgherd
# Any user ID may write to state_dir, because platforms such as OpenShift choose their own.
RUN mkdir -p /lib-dir/pgherd && chmod 1777 /lib-dir/pgherd

FROM gcr.io/distroless/base-debian12:nonroot
COPY --from=build /pgherd /usr/bin/pgherd
COPY --from=build /lib-dir/ /var/lib/
COPY packaging/container.yaml /etc/pgherd/pgherd.yaml
COPY LICENSE THIRD_PARTY_NOTICES /usr/share/doc/pgherd/
USER 65532
EXPOSE 9999 9187
VOLUME /var/lib/pgherd
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=6s --start-period=20s CMD ["/usr/bin/pgherd", "ready", "--config", "/etc/pgherd/pgherd.yaml"]
ENTRYPOINT ["/usr/bin/pgherd"]
CMD ["serve", "--config", "/etc/pgherd/pgherd.yaml"]
