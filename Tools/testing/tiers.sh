# shellcheck shell=bash disable=SC2154
# Sourced by Tools/test: which tests each tier runs. pytest.ini describes the markers.

# Suites that take more than about five CPU seconds. Tools/test unit with a suite's name gives its time.
slow_swift_tests='^(DirectoryTools|ZooKeeperMigration|Program)Tests\.|Crash|Explorer'
slow_swift_tests+='|\.(Simulation|Children|Installation|LargeWrite|SimulatedRuns|Run|StoreDamage|ZnodeRow)Tests/'
slow_swift_tests+='|\.(TransactionMistake|ReadView|ClusterChange|TombstonePage|AimedFault|LegacyFile|Shortage)Tests/'
slow_swift_tests+='|^ReplicaEngineTests\.(Restore|Expiry|TornLog|StoreRebuild|Upgrade|SnapshotGiving|Readmission)Tests/'
slow_swift_tests+='|^ReplicaEngineTests\.(Places|FillingDisk|DamagedLog|SlowDisk)Tests/'
slow_swift_tests+='|^AviaryTests\.(SessionDeadline|LostLock|MigrationFailure|QueryCost)Tests/'
# WorldTests/seeds stays in the first tier.
slow_swift_tests+='|^SimulationTests\.(CorruptionMatrix|LargeHistory|Linearizability)Tests/'
slow_swift_tests+='|\.WorldTests/(memory|determinism|singleServer|growth|transactions|manyReplicas)'
# These tests use real timers. They must not run at low priority beside a build, or share a process with tests that
# occupy its few threads for many seconds.
timed_modules='(Aviary|Program|PeerTransport)Tests\.'

# shellcheck disable=SC2120 # Tools/test passes options.
smoke_tests() { blackbox "black-box tests of the debug build" .build/debug "$conformance" "${workers[@]}" -m smoke "$@"; }

first_tier() {
    [ -e .build/debug/aviaryPackageTests.xctest ] || say "The first run takes about 15 minutes on two CPUs."
    phase "install"
    prepare_build
    { need_packages strace && need_linters && need_pytest; } || { fail "installation of the test tools, see above"; return; }
    build debug --build-tests || return
    in_background lint
    # If all started at once, one could wait longer for a thread than its timeouts allow.
    SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=$((4 * $(nproc))) \
        swift_tests "fast Swift tests with timers" --skip "Campaign|$slow_swift_tests|^(?!$timed_modules)"
    swift_tests "fast Swift tests" --skip "Campaign|$slow_swift_tests|^$timed_modules"
    smoke_tests
    join_background
}

rest_of_debug_build() {
    swift_tests "slow Swift tests" --filter "$slow_swift_tests" --skip "Campaign|^$timed_modules"
    documentation
}

extended_tier() {
    local tested=.build/tested selected="not smoke and not campaign and not benchmark" status
    build debug --build-tests || return
    need_packages strace
    in_background rest_of_debug_build
    # These compute for seconds at a time, so each needs a thread.
    SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=$(nproc) \
        swift_tests "slow Swift tests with timers" --filter "$slow_swift_tests" --skip "Campaign|^(?!$timed_modules)"
    build_programs
    status=$?
    join_background
    [ $status -eq 0 ] || return
    # The tests that count a server's costs need aviary-bench beside it, but not the long optimized build of that tool.
    { mkdir -p $tested && ln -f "${programs[@]/#/.build/release/}" .build/debug/aviary-bench $tested; } ||
        { fail "links in $tested"; return; }
    use_memory
    in_background simulation
    blackbox "black-box tests of the release build" $tested "$conformance" "${workers[@]}" "${in_memory[@]}" \
        -m "$selected and not alone"
    # A machine with many CPUs has client loops by default.
    blackbox "black-box tests with client loops" $tested "${workers[@]}" "${in_memory[@]}" --client-loops 2 \
        "$conformance"/test_{{bad_input,early_clients,open_files}.py,tls.py::test_many_watchers_and_a_slow_reader}
    blackbox "kazoo over TLS, under the systemd unit's restrictions" $tested --tls --unit "$conformance/test_kazoo.py"
    join_background
    blackbox "black-box tests that run alone" $tested "$conformance" -m "$selected and alone"
}

variants() {
    phase "the library without the trait Network"
    check "$phase_name" swift_build debug --disable-default-traits --scratch-path .build/without-network --target Aviary
    blackbox "black-box tests on the disk" .build/release "$conformance" "${workers[@]}" \
        -m "not campaign and not benchmark and not alone and not disk"
    blackbox "black-box tests with client loops" .build/release "${workers[@]}" --client-loops 2 -m "not alone" \
        "$conformance"/test_{tls,large_requests}.py
    blackbox "the same that run alone" .build/release --client-loops 2 -m alone \
        "$conformance"/test_{large_requests,unread_replies}.py
    blackbox "client conformance over TLS, under the systemd unit's restrictions" .build/release "${workers[@]}" --tls --unit \
        "$conformance"/test_{recipes,sessions,events,zkcli,differential,keeper_operations,access_table}.py
}

benchmarks() {
    need_packages libfuse3-dev xfsprogs
    blackbox "benchmark tool" .build/release "$conformance" -m benchmark
}

campaigns() {
    swift_tests "Swift campaigns" --filter Campaign
    simulation_campaign
    blackbox "black-box campaigns" .build/release "$conformance" --numprocesses 2 -m "campaign and not benchmark"
    blackbox "a change feed consumer, killed 1,000 times" .build/release --feed-kills 1000 \
        "$conformance"/test_change_feed.py -k killed_consumer
}

# Includes the compiler, and the variables that can shorten a part.
source_checksum() {
    {
        swift --version 2>&1
        echo "${PYTEST_ADDOPTS:-} ${EXPLORE:-}"
        find Package.swift README.md .ci .ruff.toml .swift-format Benchmarks Sources Tests Tools docs \
            \( -name __pycache__ -o -name .build -o -name Package.resolved \) -prune \
            -o -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum
    } | sha256sum | cut -c1-16
}

passed_parts=.build/passed-parts

# forget_part NAME: a part that fails by itself must run again in the full tier.
forget_part() {
    local pattern=$1
    case $1 in
    full) return ;;
    all | lint | unit | smoke | blackbox | simulation) pattern='quick|extended' ;;
    esac
    [ ! -e $passed_parts ] || sed -i -E "/ ($pattern)/d" $passed_parts
}

# full_tier [--restart]: records each part that passes, with a checksum of the sources.
full_tier() {
    local part entry
    case ${1:-} in
    '') ;;
    --restart) rm -f $passed_parts ;;
    *) refuse "unexpected argument $1" ;;
    esac
    for part in quick extended campaigns variants benchmarks applications chart explore upgrade lmdb sanitizers; do
        entry="$(source_checksum) $part"
        if grep -qsxF "$entry" $passed_parts; then
            phase "$part: skipped, because it has passed on these sources (--restart runs it)"
            continue
        fi
        touch "$logs/ok-part"
        run_part $part
        if [ -e "$logs/ok-part" ] && [ "$entry" = "$(source_checksum) $part" ]; then echo "$entry" >>$passed_parts; fi
    done
}
