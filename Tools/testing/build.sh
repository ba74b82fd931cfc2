# shellcheck shell=bash disable=SC2154
# Sourced by Tools/test: installs tools and builds.

import_check=(--explicit-target-dependency-import-check error)
installer=''

prepare_build() {
    phase "prepare"
    need_swift && need_packages liblmdb-dev liblz4-dev libssl-dev libsqlite3-dev && return 0
    fail "prepare: cannot build here, see above"
    finish
}

# build CONFIGURATION [option of swift build]...
build() {
    phase "build $*"
    swift build -c "$@" "${import_check[@]}" 2>&1 </dev/null | tee "$logs/build" | grep --line-buffered -vE '^\[[0-9]*[1-9]/'
    [ "${PIPESTATUS[0]}" -eq 0 ] || { fail "build $*"; return; }
    # The manifest lets deprecations pass, so that users can build with newer dependencies.
    if grep -qE "^$PWD/(Sources|Tests|Tools|Benchmarks)/.*: warning:" "$logs/build"; then fail "build $*: warnings"; fi
    return 0
}

need_linters() { need_packages python3-venv python3-minimal shellcheck && need_python .build/linters Tools/testing/linters.txt; }

# A package that cannot be installed is not fatal here: the test that needs it fails and says so.
need_blackbox_tools() {
    need_packages python3-venv python3-minimal
    need_packages zookeeper default-jre-headless
    need_packages libzookeeper-mt-dev gcc libc6-dev
    need_packages strace util-linux mount iproute2 e2fsprogs systemd libseccomp2
    need_packages openssl default-jdk-headless libcurator-framework-java libnetty-java
    # No realm is configured, so no service runs; the tests start one of their own.
    need_packages krb5-kdc krb5-admin-server krb5-user libkrb5-dev python3-dev
    need_packages qemu-user libc6-dev-arm64-cross libgcc-12-dev-arm64-cross
    need_etcd
    need_newer_peers
    need_unpacked promtool prometheus
    need_python .venv Tests/ConformanceTests/requirements.txt
}

# Downloads overlap with the first build. Whatever fails here is tried again, visibly, by the phase that needs it.
install_test_tools_in_background() {
    # sudo cannot ask for a password from the background.
    [ "$(id -u)" -eq 0 ] || sudo -n true 2>/dev/null || return 0
    { need_linters; need_blackbox_tools; } >/dev/null 2>&1 </dev/null &
    installer=$!
}

# Only one process at a time may use apt.
wait_for_installer() {
    [ -z "$installer" ] || wait "$installer"
    installer=''
}
