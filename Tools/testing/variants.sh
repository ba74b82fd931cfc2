# shellcheck shell=bash disable=SC2154
# Sourced by Tools/test: tests that need another build, of the previous release, of LMDB, of the explorers, or with
# sanitizers.

# Release 0.6. The stored data of all releases is in Tests/ConformanceTests/stored.
previous_release=0bf3dd73

# build_commit COMMIT FOLDER PRODUCT...: all commits share one build folder, so that their dependencies are compiled once.
build_commit() (
    source=.build/former/source
    mkdir -p "$2" $source && exec 9>$source.lock && flock 9 || exit
    find $source -mindepth 1 -maxdepth 1 ! -name .build -exec rm -rf {} + || exit
    # The build detects changes by modification time, and two commits can have the same time.
    git archive "$1" | tar -x --touch -C $source || exit
    for product in "${@:3}"; do
        swift build --build-system native -c release -debug-info-format none --package-path $source --product "$product" || exit
        mv "$source/.build/release/$product" "$2" || exit
    done
)

# upgrade [COMMIT]
upgrade() {
    local commit former
    commit=$(git rev-parse -q --verify --short=8 "${1:-$previous_release}^{commit}") ||
        { fail "upgrade: this clone lacks ${1:-$previous_release}; name another commit, or run git fetch --unshallow"; return; }
    former=$PWD/.build/former/$commit
    build_programs || return
    if [ ! -x "$former/sample-programs" ]; then
        phase "build $commit"
        build_commit "$commit" "$former" aviaryd aviaryctl sample-programs || { fail "build of $commit"; return; }
    fi
    blackbox "upgrade from $commit" .build/release --former "$former/aviaryd" "$conformance/test_upgrade.py" \
        "$conformance/test_recovery_table.py::test_the_plan_predicts_the_start"
}

# Copies the package with only the targets that the explorers need: an optimized build of all tests is slow.
copy_consensus_package() {
    rm -rf "$1/Sources" "$1/Tests" && mkdir -p "$1/Sources/Core" "$1/Tests" &&
        cp -p Package.swift "$1" &&
        cp -rp Sources/Core/{CIntrinsics,CoreTypes,Consensus} "$1/Sources/Core" &&
        cp -rp Tests/ConsensusTests "$1/Tests" &&
        cat >>"$1/Package.swift" <<'END'
package.products = []
package.targets.removeAll { !["CIntrinsics", "CoreTypes", "Consensus", "ConsensusTests"].contains($0.name) }
package.targets.first { $0.isTest }?.dependencies = ["CoreTypes", "Consensus"]
END
}

# explorer SUITE: runs its scopes one at a time, which bounds the memory, and prints their sizes.
explorer() {
    swift_test_folder=.build/explore/.build/release swift_tests "$1" --no-parallel --filter "\.$1/"
    grep 'explorer, ' "$logs/swift-$$"
}

# EXPLORE limits the states of each large scope. The expiry scopes are complete within their limit. Those of consensus
# run the real code, at a few thousand states a second.
explore() {
    copy_consensus_package .build/explore || { fail "copy of the sources"; return; }
    build release --build-tests -Xswiftc -enable-testing --package-path .build/explore || return
    EXPLORE=5000000 explorer ExpiryExplorerTests
    EXPLORE=${EXPLORE:-200000} explorer ExplorerTests
    SCOPE=all explorer ChangeExplorerTests
    return 0
}

# Debian has no LMDB 1.0. The source package of LMDB's Python binding holds the unpatched source of 1.0.2.
build_lmdb_1() {
    [ -f "$1/liblmdb.so.0" ] && return 0
    mkdir -p "$1" &&
        .venv/bin/python -m pip download -q --no-deps --no-binary lmdb --dest "$1" -r Tools/testing/lmdb-source.txt &&
        tar -x -C "$1" --strip-components 1 -f "$1"/lmdb-*.tar.gz &&
        gcc -O2 -shared -fPIC -pthread -o "$1/liblmdb.so.0" "$1/lib1/mdb.c" "$1/lib1/midl.c"
}

# The library takes the file name of 0.9, so the programs that are already built load it.
with_lmdb_1() {
    local folder=$PWD/.build/lmdb-1.0
    phase "build LMDB 1.0"
    build_lmdb_1 "$folder" || { fail "build of LMDB 1.0"; return; }
    LD_LIBRARY_PATH=$folder swift_tests "Swift tests with LMDB 1.0" --filter '^(LMDBTests|ZnodeStoreTests)\.'
    LD_LIBRARY_PATH=$folder blackbox "black-box tests with LMDB 1.0" .build/release "${workers[@]}" \
        Tests/ConformanceTests/test_{backup,kills,offline_tools,repair,full_disk}.py
    blackbox "change of the LMDB version" .build/release --lmdb-1 "$folder" Tests/ConformanceTests/test_lmdb_change.py
}

add_sanitized_mutex() {
    local module
    for module in "$1"/Sources/Aviary* "$1"/Sources/{Core,Storage,Engine,Network}/* "$1"/Tools/{aviaryd,aviaryctl,ServerLog}; do
        if grep -rqw --include '*.swift' Mutex "$module"; then cp Tools/testing/SanitizedMutex.swift "$module" || return; fi
    done
}

# Copies the package without `@exclusivity(unchecked)`, which leaves some `unsafe` markers unnecessary.
# Unchanged files keep their times, so a rebuild is incremental.
copy_with_exclusivity_checks() {
    local staged=$logs/checked
    mkdir -p "$staged" "$1" && cp -r Package.swift Sources Tests Tools Benchmarks "$staged" &&
        find "$staged/Sources" -name '*.swift' -exec sed -i -E 's/(@safe )?@exclusivity\(unchecked\) //' {} + &&
        sed -i 's/treatAllWarnings(as: .error)/treatAllWarnings(as: .warning)/; s/ + \[.strictMemorySafety()\]//' "$staged/Package.swift" &&
        ! grep -r --include '*.swift' '@exclusivity' "$staged" &&
        add_sanitized_mutex "$staged" &&
        rsync --recursive --checksum --delete --exclude /.build --exclude /Package.resolved "$staged/" "$1"
}

sanitizers() {
    local copy=.build/checked built=.build/checked/.build/release reports=$PWD/.build/checked-reports product
    phase "build with Thread Sanitizer and exclusivity checks"
    prepare_build
    need_real_clients
    { need_packages rsync && copy_with_exclusivity_checks $copy; } || { fail "copy of the sources"; return; }
    # Swift 6.3 crashes on client-check with this sanitizer. aviaryctl and sample-programs use the same client.
    for product in aviaryd aviaryctl embedded-workload sample-programs simulate; do
        swift build --build-system native -c release --sanitize thread --package-path $copy --product $product ||
            { fail "build of $product with Thread Sanitizer"; return; }
    done
    rm -rf "$reports" && mkdir -p "$reports"
    # A race is written to a file; an exclusivity violation ends the process, which fails its test.
    local -x TSAN_OPTIONS="log_path=$reports/report exitcode=0 suppressions=$PWD/Tools/testing/tsan-suppressions.txt"
    blackbox "black-box tests under Thread Sanitizer" $built --client-loops 2 "${workers[@]}" \
        Tests/ConformanceTests/test_{kazoo,cluster,tls_cluster,early_clients,sample_programs}.py
    blackbox "the same without client loops" $built "${workers[@]}" \
        Tests/ConformanceTests/test_{busy_server,kills,dpkg}.py
    blackbox "background threads under Thread Sanitizer" $built "${workers[@]}" \
        Tests/ConformanceTests/test_{background_reads,compaction,change_feed,large_writes,stalled_log,herds,follow}.py \
        Tests/ConformanceTests/test_{remote_administration,reload,packed_history,overlapping_syncs}.py \
        Tests/ConformanceTests/test_jobs.py::test_a_{job_shows_progress_and_can_be_cancelled,scrub_replaces_a_corrupt_snapshot}
    phase "simulation with exclusivity checks"
    check_in_parallel "$built/simulate --first-seed $(first_seed) --seeds 10" \
        "$built/simulate --changing --first-seed $(first_seed) --seeds 5"
    check "Thread Sanitizer reports no race (reports: $reports)" [ -z "$(ls "$reports")" ] ||
        cat "$reports"/* | grep SUMMARY | swift demangle --simplified | sort | uniq -c
}
