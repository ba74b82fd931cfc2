# shellcheck shell=bash
# Sourced by Tools/test: installs Helm and a Kubernetes control plane, and tests the chart.

need_kubernetes() {
    local programs=(helm kubectl etcd kube-apiserver kube-controller-manager kube-scheduler)
    ls "${programs[@]/#/$1/bin/}" >/dev/null 2>&1 && return 0
    command -v micromamba >/dev/null && micromamba create -q -y -p "$1" -c conda-forge \
        kubernetes-helm=4.2 kubernetes-server=1.34 kubernetes-client=1.34 etcd && return 0
    say "could not install Helm and Kubernetes from conda-forge: install micromamba, or put ${programs[*]} into $1/bin"
    return 1
}

chart() {
    local folder=$PWD/.build/kubernetes
    phase "install Kubernetes"
    { need_packages bubblewrap curl jq openssl procps && need_kubernetes "$folder"; } </dev/null ||
        { fail "installation of Kubernetes, see above"; return; }
    need_real_clients
    # Each worker has its own control plane.
    blackbox "Helm chart" .build/release --kubernetes "$folder" --numprocesses 2 --dist worksteal \
        Tests/ConformanceTests/test_chart.py "$@"
}
