# shellcheck shell=bash disable=SC2154
# Sourced by Tools/test: runs the simulator.

# check_in_parallel COMMAND...: runs command lines, one per CPU at a time. Each is one test.
check_in_parallel() (
    local command
    for command in "$@"; do
        while [ "$(jobs -rp | wc -l)" -ge "$(nproc)" ]; do wait -n; done
        {
            local output=$logs/output-$BASHPID began=$SECONDS
            check "$command" timeout --foreground 3600 bash -c "$command" >"$output" 2>&1 </dev/null || tail -40 "$output"
            printf '%6d s  %s\n' $((SECONDS - began)) "$command"
        } &
    done
    wait
)

# Every commit runs seeds of its own, always the same ones.
first_seed() { echo $((16#0$(git rev-parse HEAD 2>/dev/null | cut -c1-7) + 1)); }

simulate=.build/release/simulate

# simulate_seeds FIRST SCALE [COMMAND]...: runs about 46 seeds with varied options for each unit of SCALE, beside the
# other commands.
simulate_seeds() {
    local run="$simulate --first-seed $1 --seeds"
    phase "simulation"
    check_in_parallel "${@:3}" \
        "$run $(($2 * 10)) --changing" \
        "$run $(($2 * 10)) --replicas 5 --observers 1" \
        "$run $(($2 * 5)) --slow" \
        "$run $(($2 * 2)) --slow --changing" \
        "$run $(($2 * 2)) --slow --replicas 5" \
        "$run $2 --slow --replicas 1" \
        "$run $2 --loaded" \
        "$run $((($2 + 3) / 4)) --loaded --replicas 1" \
        "$run $(($2 * 5)) --growing" \
        "$run $(($2 * 4)) --transactions" \
        "$run $2 --transactions --growing --changing" \
        "$run $(($2 * 3)) --replicas 1" \
        "$run $(($2 * 2)) --replicas 1 --observers 1"
}

build_simulator() { build release --product simulate && build release --product decoder-inputs; }

simulation() {
    build_simulator || return
    # In the first fixed seed, memberships keep a slow log busy while its values wait for the identity file. In the
    # second, a slow follower applies a large session in small steps. In the third, memory is short during a
    # transaction with priority. In the fourth, the power fails after a start has found an installation's unsynced record.
    # In the fifth, the log of an interrupted first start is corrupt. In the sixth, a partly applied slot creates
    # an expired TTL znode again. In the seventh, the forecast of a start meets an unfinished last group. In the eighth,
    # a start moves corrupt segments aside. In the ninth, a partly applied slot lists a removed server again.
    simulate_seeds "$(first_seed)" 2 "$simulate --mutant all" "$simulate situations" ".build/release/decoder-inputs 200000" \
        "$simulate --first-seed 167435131 --seeds 1 --slow --changing" "$simulate --first-seed 125826855 --seeds 1 --slow" \
        "$simulate --first-seed 211655133 --seeds 1 --transactions" "$simulate --first-seed 31829976 --seeds 1 --growing" \
        "$simulate --first-seed 26405708 --seeds 1 --transactions" "$simulate --first-seed 59847047 --seeds 1" \
        "$simulate --first-seed 33185181 --seeds 1 --transactions" "$simulate --first-seed 33185274 --seeds 1" \
        "$simulate --first-seed 30029434 --seeds 1 --changing" "$simulate --first-seed 133622856 --seeds 1 --slow --changing" \
        "$simulate --first-seed $(first_seed) --seeds 100"
}

simulation_campaign() {
    local first=$(($(first_seed) + 1000))
    local run="$simulate --first-seed $first --require-all --seeds"
    build_simulator || return
    # The rarest events occur about three times in 500 seeds. If one is missing (130), it must occur in 2,000.
    simulate_seeds $first 10 "$run 500 || { [ \$? = 130 ] && $run 2000; }" ".build/release/decoder-inputs 2000000"
}
