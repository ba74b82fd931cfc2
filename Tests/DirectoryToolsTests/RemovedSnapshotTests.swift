import Aviary
import CoreTypes
import Foundation
import ReplicaDirectory
import SystemPackage
import TestSupport
import Testing
import ZnodeTree

@testable import DirectoryTools

@Suite("Snapshots that a running server removes while its history is read")
struct RemovedSnapshotTests {
    /// Opens a store with more snapshots than a reader makes attempts. The znode `/last` follows them.
    private func withStore(_ body: (StoppedDirectory, _ scratch: FilePath, _ zxid: Int64) throws -> Void) async throws {
        try await withScratchDirectory { scratch in
            var options = StoreOptions()
            options.snapshotCountKept = 10
            let store = try await MetadataStore.open("\(scratch)/store", options: options)
            for number in 0..<8 {
                try await store.create("/\(number)")
                _ = try await store.snapshot(to: "\(scratch)/backup")
            }
            let zxid = try await store.create("/last").stat.modifiedZxid
            let prefix = FilePath("\(scratch)/scratch")
            let directory = try StoppedDirectory.history(
                at: "\(scratch)/store", logDirectory: nil, archive: nil, scratch: prefix)
            try #require(directory.snapshots.count == 8)
            try body(directory, prefix, zxid)
            try await store.close()
        }
    }

    @Test("a past state starts from an older one")
    func state() async throws {
        try await withStore { directory, scratch, zxid in
            let tree = try PointInTimeTree(of: directory, at: .end).build(in: try ScratchDirectory(scratch)) { step in
                guard step.hasPrefix("reading "), directory.snapshots.count > 1 else { return }
                unlink(String(step.trimmingPrefix("reading ")))
            }
            #expect(tree.tree.lastZxid.wireValue == zxid && directory.snapshots.count == 1)
        }
    }

    @Test("a full temporary directory is not mistaken for a removal")
    func fullDisk() async throws {
        try await withStore { directory, _, _ in
            let path = directory.snapshots[0].path
            let error = #expect(throws: EngineError.self) {
                try directory.withSnapshot(path) { _ throws(EngineError) in
                    unlink(path.string)
                    throw EngineError(.diskFull, "the scratch store is full")
                }
            }
            #expect(error?.kind == .diskFull)
        }
    }

    @Test("the results of commands come from an older one")
    func results() async throws {
        try await withStore { directory, scratch, zxid in
            var filter = CommandHistory.Filter()
            filter.path = Array("/last".utf8)
            let history = try CommandHistory(directory, filter, withResults: true, scratch: scratch)
            for snapshot in directory.snapshots.dropLast() { unlink(snapshot.path.string) }
            #expect(try history.last(1).first?.result?.zxid?.wireValue == zxid)
        }
    }
}
