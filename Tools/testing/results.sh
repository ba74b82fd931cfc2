# shellcheck shell=bash
# Sourced by Tools/test: counts results, times phases, and runs one phase in the background.

# The results are in files, so that a background phase can add to them.
logs=$(mktemp -d) || exit 1
scratch=("$logs")
# A failure also removes the files ok-*, which works even on a full disk.
touch "$logs"/{passed,failed,phases,ok-run}
phase_name='' phase_began=0 phase_suffix='' background=''
trap 'stop_children $$; rm -rf "${scratch[@]}"' EXIT
trap 'exit 130' INT

end_phase() {
    [ -z "$phase_name" ] || printf '%6d s  %s\n' $((SECONDS - phase_began)) "$phase_name$phase_suffix" >>"$logs/phases"
    phase_name=''
}

# phase NAME: ends the current phase and begins another.
phase() {
    end_phase
    phase_name=$1 phase_began=$SECONDS
    printf '\n== %s (%d s in)\n' "$1" "$SECONDS"
}

# pass COUNT
pass() { echo "$1" >>"$logs/passed"; }

# fail WHAT [COUNT]: records failed tests, and returns 1.
fail() {
    rm -f "$logs"/ok-*
    echo "${2:-1} $1" >>"$logs/failed"
    say "FAILED: $1"
    return 1
}

has_passed() { [ -e "$logs/ok-run" ]; }

# total passed|failed
total() { awk '{ sum += $1 } END { print sum + 0 }' "$logs/$1"; }

# check NAME COMMAND...: one test that is a command.
check() {
    if "${@:2}"; then pass 1; else fail "$1"; fi
}

# in_background COMMAND...: gives it the CPU time that the next phases leave, and keeps its output for join_background.
in_background() {
    (
        phase_name='' phase_suffix=' (in the background)'
        renice -n 19 -p $BASHPID >/dev/null
        "$@"
        end_phase
    ) >"$logs/background" 2>&1 </dev/null &
    background=$!
}

join_background() {
    phase "wait for the background"
    tail -n +1 -f --pid "$background" "$logs/background"
    wait "$background" || fail "a background phase ended with $?"
}

finish() {
    phase "time of each phase"
    cat "$logs/phases"
    printf '%6d s  total\n\n' "$SECONDS"
    sed -E 's/^[0-9]+/failed:/' "$logs/failed"
    printf '%d passed, %d failed\n' "$(total passed)" "$(total failed)"
    has_passed
    exit
}
