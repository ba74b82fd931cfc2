// Runs random LMDB transactions, and audits the file after every commit. If the audit reports corruption in a file that
// LMDB wrote, that is a false positive, which would make a server discard its store.
//
//     swift run -c release lmdb-workload 100000             # commits
//     swift run -c release lmdb-workload 100000 7 16384     # commits, seed and page size in bytes
//
// Exits with 1 at the first false positive, and prints the commit and the seed.

import CoreTypes
import Glibc
import SystemPackage
import ZnodeStore

let numbers = CommandLine.arguments.dropFirst().map { UInt64($0) }
guard (1...3).contains(numbers.count), !numbers.contains(nil) else {
    print("usage: lmdb-workload COMMITS [SEED [PAGE-SIZE]]")
    exit(64)
}
let commitCount = Int(numbers[0] ?? 0)
let seed = (numbers.count > 1 ? numbers[1] : nil) ?? 1
let pageByteCount = Int((numbers.count > 2 ? numbers[2] : nil) ?? 4_096)

// The files need not outlive the program, so prefer a memory file system for speed.
let parent = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp"
let directory = FilePath("\(parent)/aviary-lmdb-workload-\(getpid())")
var workload = try LMDBWorkload(in: directory, seed: seed, pageByteCount: pageByteCount)
for commit in 1...max(commitCount, 1) {
    try workload.commit()
    do throws(StoreError) {
        try ZnodeStore.checkPages(in: directory)
    } catch {
        print("FALSE ALARM at commit \(commit) of seed \(seed), pages of \(pageByteCount) bytes: \(error)")
        print("the file is kept in \(directory)")
        exit(1)
    }
    if commit.isMultiple(of: 10_000) { print("\(commit) commits, \(workload.summary)") }
}
print("\(commitCount) commits of seed \(seed), pages of \(pageByteCount) bytes: no false alarm; \(workload.summary)")
try workload.removeFiles()
rmdir(directory.string)
