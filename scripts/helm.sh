#!/usr/bin/env bash
# Tests the Helm chart and packaging/kubernetes.yaml against a Kubernetes API server on 127.0.0.1.
# It runs Pods only in a cluster that PGHERD_KUBECONFIG and PGHERD_KUBE_CONTEXT name; see CONTRIBUTING.md.
set -euo pipefail
cd "$(dirname "$0")/.."

PATH=$PWD/bin/kubernetes/bin:$PATH
missing=()
for program in helm etcd kube-apiserver; do
	command -v "$program" >/dev/null || missing+=("$program")
done
if [ ${#missing[@]} -gt 0 ] && command -v micromamba >/dev/null; then
	echo "helm: installing helm, etcd and kube-apiserver from conda-forge in bin/kubernetes"
	micromamba create -y -q -p "$PWD/bin/kubernetes" --override-channels -c conda-forge kubernetes-helm etcd kubernetes-server
elif [ ${#missing[@]} -gt 0 ]; then
	cat >&2 <<-END
		helm: these programs are not on the PATH: ${missing[*]}
		helm: the test needs helm, etcd, and kube-apiserver 1.30 or later. Install them yourself, or install
		helm: micromamba, with which this script gets them from conda-forge (kubernetes-helm, etcd, kubernetes-server).
	END
	exit 1
fi

PGHERD_HELM=1 "${GO:-go}" test -count=1 -timeout 60m -run '^TestHelm' -v ./cmd/e2e
