# shellcheck shell=bash disable=SC2154,SC2034
# Sourced by Tools/test: runs the Swift tests and the black-box tests, and counts their results.

conformance=Tests/ConformanceTests
# Most tests wait for timeouts and for other processes, so there are more workers than CPUs.
workers=(--numprocesses "$(($(nproc) < 7 ? $(nproc) + 2 : 8))" --dist worksteal)

# Sets in_memory to the options with which black-box tests keep their files on a tmpfs, if it has 6 GiB of free space.
use_memory() {
    in_memory=()
    [ "$(df --output=avail /dev/shm | tail -1)" -gt $((6 << 20)) ] || return 0
    # Some tests run programs from their folder.
    [[ $(findmnt -no OPTIONS /dev/shm) != *noexec* ]] || return 0
    scratch+=("$(mktemp -d -p /dev/shm)")
    in_memory=(--memory-folder="${scratch[-1]}")
}

# swift_tests PHASE OPTION...: the options select tests, as for `swift test`. That command would lock the build folder,
# so this runs the test program itself, from $swift_test_folder if that is set.
swift_tests() {
    local log=$logs/swift-$BASHPID status count wrong
    phase "$1"
    # The store's tests record a process's system calls; without strace they fail and say so.
    need_packages strace
    NO_COLOR=1 timeout --foreground 3600 "$PWD/${swift_test_folder:-.build/debug}/aviaryPackageTests.xctest" \
        --testing-library swift-testing "${@:2}" 2>&1 </dev/null |
        tee "$log" | grep -E '^(✘|↳)|^[✔✘] Test run with|Fatal error|invariant broken|error:'
    status=${PIPESTATUS[0]}
    [ "$status" -eq 0 ] || { say "the last lines of the output:" && tail -40 "$log" >&2; }
    count=$(sed -nE 's/.*Test run with ([0-9]+) tests? .*/\1/p' "$log" | tail -1)
    wrong=$(grep -E '^✘ Test .* failed after' "$log" | grep -cv '^✘ Test run with')
    pass $((${count:-$wrong} - wrong))
    if [ "$wrong" -gt 0 ]; then
        fail "$1: $wrong failed, see above" "$wrong"
    elif [ "$count" = 0 ]; then
        fail "$1: no test matches"
    elif [ "$status" -ne 0 ] || [ -z "$count" ]; then
        fail "$1 ended with $status: a crash, or a test that did not end"
    fi
}

# blackbox PHASE PROGRAMS [argument of pytest]...: tests the programs in that folder.
blackbox() {
    local log=$logs/blackbox status summary count word
    phase "$1"
    need_pytest || { fail "$1: pytest is missing, see above"; return; }
    timeout --foreground 7200 .venv/bin/python -m pytest -c $conformance/pytest.ini --rootdir $conformance \
        --durations 10 --aviaryd "$2/aviaryd" "${@:3}" </dev/null 2>&1 | tee "$log"
    status=${PIPESTATUS[0]}
    # For example "3 failed, 120 passed, 1 error in 93.1s".
    summary=$(grep -E '^(=+ )?[0-9]+ .* in [0-9.]+s' "$log" | tail -1)
    for word in passed failed error skipped; do
        count=$(grep -oE "[0-9]+ $word" <<<"$summary" | cut -d' ' -f1)
        if [ "$word" = passed ]; then
            pass "${count:-0}"
        elif [ -n "$count" ]; then
            fail "$1: $count $word, see above" "$count"
            status=0
        fi
    done
    [ "$status" -eq 0 ] || fail "$1: pytest ended with $status"
}
