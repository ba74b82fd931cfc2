# shellcheck shell=bash disable=SC2154
# Sourced by Tools/test: runs the Swift tests, the simulator and the black-box tests.

# Left out of the quick tier.
# shellcheck disable=SC2034
slow_swift_tests='Campaign|^(Simulation|DirectoryTools|Program)Tests\.|Crash|Explorer|\.(Simulation|Children|Installation)Tests/'

# swift_tests OPTION...: the options select tests, as for `swift test`.
swift_tests() {
    local log=$logs/swift status total wrong
    phase "Swift tests $*"
    # The store's tests record a process's system calls; without strace they fail and say so.
    wait_for_installer
    need_packages strace
    timeout 1800 swift test "${import_check[@]}" --skip-build "$@" 2>&1 </dev/null |
        tee "$log" | grep -E '^(✘|↳)|^[✔✘] Test run with|Fatal error|invariant broken|error:'
    status=${PIPESTATUS[0]}
    [ "$status" -eq 0 ] || { say "the last lines of the output:" && tail -40 "$log" >&2; }
    total=$(sed -nE 's/.*Test run with ([0-9]+) tests? .*/\1/p' "$log" | tail -1)
    wrong=$(grep -E '^✘ Test .* failed after' "$log" | grep -cv '^✘ Test run with')
    passed=$((passed + ${total:-$wrong} - wrong))
    if [ "$wrong" -gt 0 ]; then
        fail "$wrong Swift tests, see above" "$wrong"
    elif [ "$status" -ne 0 ]; then
        fail "Swift tests ended with $status: a crash, or a test that did not end"
    elif [ "${total:-0}" -eq 0 ]; then
        fail "Swift tests: none ran"
    fi
}

# start_in_parallel COMMAND...: starts command lines in the background, at low priority and one per CPU at a time.
start_in_parallel() {
    parallel_commands=("$@")
    (
        for index in "${!parallel_commands[@]}"; do
            while [ "$(jobs -rp | wc -l)" -ge "$(nproc)" ]; do wait -n; done
            {
                nice -n 19 timeout 1800 bash -c "${parallel_commands[index]}"
                echo $? >"$logs/status-$index"
            } >"$logs/output-$index" 2>&1 </dev/null &
        done
        wait
    ) &
    parallel_runner=$!
}

# Waits for those command lines; each is one test.
check_parallel() {
    local index
    wait "$parallel_runner"
    for index in "${!parallel_commands[@]}"; do
        echo "${parallel_commands[index]}"
        check "${parallel_commands[index]}" [ "$(cat "$logs/status-$index")" = 0 ] || tail -40 "$logs/output-$index"
    done
}

# Every commit runs seeds of its own, always the same ones.
first_seed() { echo $((16#0$(git rev-parse HEAD 2>/dev/null | cut -c1-7) + 1)); }

start_simulation() {
    local first simulate=.build/release/simulate
    first=$(first_seed)
    # From seed 5021 on, each mutant is found within the 200 seeds that it gets.
    start_in_parallel "$simulate --changing --first-seed $first --seeds 100" \
        "$simulate --first-seed $first --seeds 250" \
        "$simulate --first-seed $((first + 250)) --seeds 250" \
        "$simulate --mutant all --first-seed 5021" \
        "$simulate --transactions --first-seed $first --seeds 40" \
        "$simulate --transactions --growing --changing --first-seed $first --seeds 10" \
        "$simulate --growing --first-seed $first --seeds 50" \
        "$simulate --replicas 5 --observers 1 --clients 2 --first-seed $first --seeds 100" \
        "$simulate --replicas 1 --first-seed $first --seeds 30" \
        "$simulate --replicas 1 --observers 1 --first-seed $first --seeds 20" \
        ".build/release/decoder-inputs 2000000"
}

simulation() {
    phase "simulation"
    start_simulation
    check_parallel
}

# blackbox PHASE PROGRAMS [argument of pytest]...: tests the programs in that folder.
blackbox() {
    local log=$logs/blackbox status summary count word before=$failed
    phase "$1"
    wait_for_installer
    need_blackbox_tools || { fail "$1: pytest is missing, see above"; return; }
    timeout 2700 .venv/bin/python -m pytest -c Tests/ConformanceTests/pytest.ini --rootdir Tests/ConformanceTests \
        --durations 8 --aviaryd "$2/aviaryd" "${@:3}" </dev/null 2>&1 | tee "$log"
    status=${PIPESTATUS[0]}
    # For example "3 failed, 120 passed, 1 error in 93.1s".
    summary=$(grep -E '^(=+ )?[0-9]+ .* in [0-9.]+s' "$log" | tail -1)
    for word in passed failed error skipped; do
        count=$(grep -oE "[0-9]+ $word" <<<"$summary" | cut -d' ' -f1)
        if [ "$word" = passed ]; then
            passed=$((passed + ${count:-0}))
        elif [ -n "$count" ]; then
            fail "$1: $count $word, see above" "$count"
        fi
    done
    [ "$status" -eq 0 ] || [ "$failed" -gt "$before" ] || fail "$1: pytest ended with $status"
}

# Most tests wait for timeouts and for other processes, so there are more workers than CPUs.
workers=(--numprocesses "$(($(nproc) < 7 ? $(nproc) + 1 : 8))" --dist worksteal)

# The simulator uses the CPU time that the black-box tests leave while they wait.
simulation_and_blackbox() {
    start_simulation
    blackbox "black-box tests in parallel" .build/release Tests/ConformanceTests "${workers[@]}" -m "not campaign and not alone"
    # A machine with many CPUs has client loops by default.
    blackbox "black-box tests with client loops" .build/release "${workers[@]}" --client-loops 2 \
        -m "not campaign and not alone" Tests/ConformanceTests/test_{bad_input,tls,early_clients,open_files,large_requests}.py
    blackbox "client conformance over TLS, under the systemd unit's restrictions" .build/release "${workers[@]}" --tls --unit \
        -m "not campaign and not alone" \
        Tests/ConformanceTests/test_{kazoo,recipes,sessions,events,zkcli,differential,keeper_operations,access_table}.py
    phase "the rest of the simulation"
    check_parallel
    blackbox "black-box tests that run alone" .build/release Tests/ConformanceTests -m "alone and not campaign"
}

blackbox_smoke() {
    blackbox "black-box smoke tests" .build/debug "${workers[@]}" -m "not slow" \
        Tests/ConformanceTests/test_{kazoo,client_commands}.py
}

campaigns() {
    swift_tests --filter Campaign
    blackbox "black-box campaigns" .build/release Tests/ConformanceTests --numprocesses 2 -m campaign
    blackbox "a change feed consumer, killed 1,000 times" .build/release --feed-kills 1000 \
        Tests/ConformanceTests/test_change_feed.py -k killed_consumer
    blackbox "black-box campaigns with client loops" .build/release --client-loops 2 -m alone \
        Tests/ConformanceTests/test_{bad_input,large_requests}.py
    phase "the library without the trait Network"
    check "$phase_name" swift build --disable-default-traits --scratch-path .build/without-network --target Aviary
    return 0
}
