# Publishes a release when a tag such as v0.4.0 is pushed: the image in GitHub's container registry,
# and the packages, the Helm chart and their checksums on the release's page. The packages and the
# image get a signed bill of materials, and everything gets signed provenance.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  files:
    name: Packages, chart and checksums
    runs-on: ubuntu-24.04
    container: golang:1.26-bookworm # With the runner's newer C library, the packages would not run on Debian 12.
    timeout-minutes: 30
    outputs:
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@v4
      - uses: azure/setup-helm@v4
      - id: names
        shell: bash
        run: echo "image=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"
      - run: scripts/release.sh "$GITHUB_REF_NAME" "$IMAGE"
        env:
          IMAGE: ${{ steps.names.outputs.image }}
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: bin/release
          if-no-files-found: error

  image:
    name: Image for ${{ matrix.arch }}
    needs: [test, files]
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    env:
      IMAGE: ${{ needs.files.outputs.image }}
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v4
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Build, run and push the image
        run: |
          name=$IMAGE:${GITHUB_REF_NAME#v}-$ARCH
          docker build --file packaging/Dockerfile --build-arg "COMMIT=$(scripts/version.sh)" --tag "$name" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
          docker run --rm "$name" version
          docker push "$name"

  publish:
    name: Publish
    needs: [files, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
      id-token: write # The attestations are signed with the workflow's identity.
      attestations: write
    env:
      IMAGE: ${{ needs.files.outputs.image }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: release
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Join the images under one tag
        id: image
        run: |
          name=$IMAGE:${GITHUB_REF_NAME#v}
          docker buildx imagetools create --tag "$name" "$name-amd64" "$name-arm64"
          digest=$(docker buildx imagetools inspect "$name" --format '{{json .Manifest}}' | jq -er .digest)
          echo "digest=$digest" >>"$GITHUB_OUTPUT"
      - name: Unpack a package, whose binary lists the modules that all packages contain
        run: dpkg-deb --extract release/pgherd_*_amd64.deb unpacked
      - uses: anchore/sbom-action@v0
        with:
          path: unpacked
          format: spdx-json
          output-file: release/pgherd-packages.spdx.json
          upload-artifact: false
          upload-release-assets: false
      - uses: anchore/sbom-action@v0
        with:
          image: ${{ env.IMAGE }}@${{ steps.image.outputs.digest }}
          format: spdx-json
          output-file: release/pgherd-image.spdx.json
          upload-artifact: false
          upload-release-assets: false
      - uses: actions/attest-sbom@v3
        with:
          subject-path: |
            release/*.deb
            release/*.rpm
          sbom-path: release/pgherd-packages.spdx.json
      - uses: actions/attest-sbom@v3
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          sbom-path: release/pgherd-image.spdx.json
          push-to-registry: true
      - uses: actions/attest-build-provenance@v3
        with:
          subject-path: release/*
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          name=$IMAGE:${GITHUB_REF_NAME#v}
          guide=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/upgrading.md
          gh release create "$GITHUB_REF_NAME" release/* --repo "$GITHUB_REPOSITORY" --verify-tag \
            --title "pgherd ${GITHUB_REF_NAME#v}" --notes "Read the [upgrade guide]($guide) first. The container image is $name."
