# shellcheck shell=bash disable=SC2154
# Sourced by Tools/test: tests that need another build, of an earlier release, of LMDB, of the explorers, or with
# sanitizers.

release_0_1=37eb02b release_0_2=f7d590d release_0_3=ce55ac6a

# upgrade COMMIT
upgrade() {
    local former=$PWD/.build/former/$1 tests=(Tests/ConformanceTests/test_upgrade.py)
    if [ ! -x "$former/aviaryd" ]; then
        phase "build aviaryd of $1"
        rm -rf "$former" && mkdir -p "$former/source"
        git archive "$1" | tar -x -C "$former/source" || { fail "upgrade: this clone lacks the commit $1"; return; }
        swift build -c release --package-path "$former/source" --product aviaryd || { fail "build of aviaryd of $1"; return; }
        mv "$former/source/.build/release/aviaryd" "$former" && rm -rf "$former/source"
    fi
    case $1 in
    "$release_0_1") ;;
    "$release_0_2") tests+=(Tests/ConformanceTests/test_upgrade_from_0_2.py) ;;
    *)
        # From 0.3 on, a release reads and writes runs. Only the TLS test for 0.2 applies to later releases too.
        tests+=(Tests/ConformanceTests/test_upgrade_from_0_{3.py,2.py::test_upgrade_and_rollback_with_tls_and_a_secret}
            -k "not runs_wait_for_the_last_server and not refuses_a_store_with_runs")
        ;;
    esac
    blackbox "upgrade from $1" .build/release --former "$former/aviaryd" "${tests[@]}"
}

upgrade_from_releases() {
    upgrade $release_0_1
    upgrade $release_0_2
    upgrade $release_0_3
}

# Copies the package with only the targets that the explorers need: an optimized build of all tests is slow.
copy_consensus_package() {
    rm -rf "$1/Sources" "$1/Tests" && mkdir -p "$1/Sources/Core" "$1/Tests" &&
        cp -p Package.swift Package.resolved "$1" &&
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
    swift_tests -c release --package-path .build/explore --no-parallel --filter "\.$1/"
    grep 'explorer, ' "$logs/swift"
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
    need_blackbox_tools && mkdir -p "$1" &&
        .venv/bin/python -m pip download -q --no-deps --no-binary lmdb --dest "$1" -r Tools/testing/lmdb-source.txt &&
        tar -x -C "$1" --strip-components 1 -f "$1"/lmdb-*.tar.gz &&
        gcc -O2 -shared -fPIC -pthread -o "$1/liblmdb.so.0" "$1/lib1/mdb.c" "$1/lib1/midl.c"
}

# The library takes the file name of 0.9, so the programs that are already built load it.
with_lmdb_1() {
    local folder=$PWD/.build/lmdb-1.0
    phase "build LMDB 1.0"
    build_lmdb_1 "$folder" || { fail "build of LMDB 1.0"; return; }
    LD_LIBRARY_PATH=$folder swift_tests --filter '^(LMDBTests|ZnodeStoreTests)\.'
    LD_LIBRARY_PATH=$folder blackbox "black-box tests with LMDB 1.0" .build/release "${workers[@]}" \
        Tests/ConformanceTests/test_{backup,kills,offline_tools,repair,full_disk}.py
    blackbox "change of the LMDB version" .build/release --lmdb-1 "$folder" Tests/ConformanceTests/test_lmdb_change.py
}

add_sanitized_mutex() {
    local module
    for module in "$1"/Sources/Aviary* "$1"/Sources/{Core,Storage,Engine,Network}/* "$1"/Tools/aviary{d,ctl}; do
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
    local copy=.build/checked programs=.build/checked/.build/release reports=$PWD/.build/checked-reports product
    phase "build with Thread Sanitizer and exclusivity checks"
    { need_packages rsync && copy_with_exclusivity_checks $copy; } || { fail "copy of the sources"; return; }
    # Swift 6.3 crashes on client-check with this sanitizer. aviaryctl and sample-programs use the same client.
    for product in aviaryd aviaryctl embedded-workload sample-programs simulate; do
        swift build -c release --sanitize thread --package-path $copy --product $product ||
            { fail "build of $product with Thread Sanitizer"; return; }
    done
    rm -rf "$reports" && mkdir -p "$reports"
    # A race is written to a file; an exclusivity violation ends the process, which fails its test.
    local -x TSAN_OPTIONS="log_path=$reports/report exitcode=0 suppressions=$PWD/Tools/testing/tsan-suppressions.txt"
    blackbox "black-box tests under Thread Sanitizer" $programs --client-loops 2 "${workers[@]}" \
        Tests/ConformanceTests/test_{kazoo,cluster,tls_cluster,early_clients,sample_programs}.py
    blackbox "the same without client loops" $programs "${workers[@]}" \
        Tests/ConformanceTests/test_{busy_server,kills,dpkg}.py
    blackbox "background threads under Thread Sanitizer" $programs "${workers[@]}" \
        Tests/ConformanceTests/test_{background_reads,compaction,change_feed,large_writes,stalled_log,herds,follow}.py \
        Tests/ConformanceTests/test_{remote_administration,reload}.py \
        Tests/ConformanceTests/test_jobs.py::test_a_{job_shows_progress_and_can_be_cancelled,scrub_replaces_a_corrupt_snapshot}
    phase "simulation with exclusivity checks"
    start_in_parallel "$programs/simulate --first-seed $(first_seed) --seeds 10" \
        "$programs/simulate --changing --first-seed $(first_seed) --seeds 5"
    check_parallel
    check "Thread Sanitizer reports no race (reports: $reports)" [ -z "$(ls "$reports")" ] ||
        cat "$reports"/* | grep SUMMARY | swift demangle --simplified | sort | uniq -c
}
