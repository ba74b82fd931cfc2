# shellcheck shell=bash disable=SC2154
# Sourced by Tools/test: installs tools and builds. Nothing is installed during a build, because new system headers make
# it compile modules again.

# The programs that black-box tests run. The first depends on the most modules, which keeps all CPUs busy.
programs=(aviaryctl aviaryd client-check embedded-workload sample-programs)

prepare_build() {
    need_build_tools && return 0
    fail "cannot build here, see above"
    finish
}

# build CONFIGURATION [option of swift build]...
build() {
    local log=$logs/build-$BASHPID import_check=()
    phase "build $*"
    prepare_build
    [ "$1" = release ] || import_check=(--explicit-target-dependency-import-check error)
    swift_build "$@" "${import_check[@]}" 2>&1 </dev/null | tee "$log" | grep --line-buffered -vE '^\[[0-9]*[1-9]/'
    [ "${PIPESTATUS[0]}" -eq 0 ] || { fail "build $*"; return; }
    # The manifest lets deprecations pass, so that users can build with newer dependencies.
    if grep -qE "^$PWD/(Sources|Tests|Tools|Benchmarks)/.*: warning:" "$log"; then fail "build $*: warnings"; fi
    return 0
}

# build_programs [PRODUCT]...: everything that black-box tests of the release build need, and these products.
build_programs() {
    local product
    phase "install real clients"
    need_real_clients
    for product in "${programs[@]}" "$@"; do build release --product "$product" || return; done
}

need_linters() { need_packages python3-venv python3-minimal shellcheck && need_python .build/linters Tools/testing/linters.txt; }

need_pytest() {
    need_packages python3-venv python3-minimal util-linux openssl && need_python .venv Tests/ConformanceTests/requirements.txt
}

# A package that cannot be installed is not fatal here: the test that needs it fails and says so.
need_real_clients() {
    need_packages zookeeper default-jre-headless default-jdk-headless libcurator-framework-java libnetty-java
    need_packages libzookeeper-mt-dev gcc libc6-dev
    need_packages strace mount iproute2 e2fsprogs systemd libseccomp2
    # No realm is configured, so no service runs; the tests start one of their own.
    need_packages krb5-kdc krb5-admin-server krb5-user libkrb5-dev python3-dev
    need_packages qemu-user libc6-dev-arm64-cross libgcc-12-dev-arm64-cross
    need_etcd
    need_newer_peers
    need_unpacked promtool prometheus
    # An installed sshd would listen on this machine.
    need_packages openssh-client libwrap0 procps
    [ -x .build/sshd/usr/sbin/sshd ] || unpack sshd openssh-server
    need_pytest && .venv/bin/python -m pip install -q --disable-pip-version-check kerberos==1.3.1 </dev/null
}
