# shellcheck shell=bash
# Sourced by Tools/test: installs real applications, and runs them against Aviary.

# Debian's server package is unpacked, not installed: that would start a service.
need_clickhouse_server() {
    need_packages clickhouse-common || return
    [ -x "$1/usr/sbin/clickhouse-server" ] ||
        (mkdir -p "$1" && cd "$1" && apt-get download -q clickhouse-server && dpkg-deb -x clickhouse-server_*.deb .)
}

# A current ClickHouse, as a Python module.
need_chdb() { [ -d "$1/chdb" ] || .venv/bin/python -m pip install -q --no-deps --target "$1" chdb-core==26.11.1; }

need_traefik() {
    [ -x "$1/bin/traefik" ] && return 0
    command -v micromamba >/dev/null && micromamba create -q -y -p "$1" -c conda-forge traefik=3.7.1 && return 0
    say "could not install Traefik: install micromamba, or put Traefik 3 at $1/bin/traefik"
    return 1
}

applications() {
    local folder=$PWD/.build/applications
    phase "install applications"
    {
        need_clickhouse_server "$folder/clickhouse" && need_chdb "$folder/chdb" &&
            need_traefik "$folder/traefik"
    } </dev/null || { fail "installation of the applications, see above"; return; }
    blackbox "applications" .build/release --applications "$folder" Tests/ConformanceTests/test_{applications,clickhouse}.py
}
