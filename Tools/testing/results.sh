# shellcheck shell=bash
# Sourced by Tools/test: counts results and times phases.

passed=0 failed=0 failures=()
phase_name='' phase_began=0 phase_rows=()
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

# phase NAME: ends the current phase and begins another.
phase() {
    [ -z "$phase_name" ] || phase_rows+=("$(printf '%6d s  %s' $((SECONDS - phase_began)) "$phase_name")")
    phase_name=$1 phase_began=$SECONDS
    printf '\n== %s (%d s in)\n' "$1" "$SECONDS"
}

# fail WHAT [COUNT]: records failed tests, and returns 1.
fail() {
    failed=$((failed + ${2:-1}))
    failures+=("$1")
    say "FAILED: $1"
    return 1
}

# check NAME COMMAND...: one test that is a command.
check() {
    if "${@:2}"; then passed=$((passed + 1)); else fail "$1"; fi
}

finish() {
    phase "time of each phase"
    printf '%s\n' "${phase_rows[@]}"
    printf '%6d s  total\n\n' "$SECONDS"
    [ ${#failures[@]} -eq 0 ] || printf 'failed: %s\n' "${failures[@]}"
    printf '%d passed, %d failed\n' "$passed" "$failed"
    [ "$failed" -eq 0 ]
    exit
}
