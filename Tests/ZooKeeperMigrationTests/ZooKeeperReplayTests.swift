import CoreTypes
import ReplicaEngine
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import DirectoryTools
@testable import ZooKeeperMigration

@Suite("Replay of ZooKeeper's transaction log")
struct ZooKeeperReplayTests {
    @Test(
        "closeSession deletes the paths that it lists, even if the snapshot has their successors",
        arguments: ["/abc", "/longer"])
    func closeSession(path: String) async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeSnapshot(zxid: 10, [.init(path: path)])
            let set = { (bytes: ByteBuilder) in
                bytes.append(juteString: path)
                bytes.append(juteBytes: [9])
                bytes.append(bigEndian: Int32(7))
            }
            // The list of "/abc" is as long as a digest.
            let close = { (bytes: ByteBuilder) in
                bytes.append(juteVectorCount: 1)
                bytes.append(juteString: path)
            }
            let create = ZooKeeperFiles.create(path, parentCount: 2)
            try files.write("log.b", ZooKeeperFiles.log([(11, 5, set), (12, -11, close), (13, 1, create)]))
            let tree = try files.read().0
            let node = try #require(try tree.znode(at: Array(path.utf8)))
            #expect(node.czxid.rawValue == 13 && node.version == 0)
            #expect(try tree.contents(of: Array(path.utf8)).data == [1])
        }
    }

    @Test("a new epoch must start with its first transaction", arguments: [1, 2, 500] as [Int64])
    func gapAcrossEpochs(counter: Int64) async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeLog([0x1_0000_0001, 0x1_0000_0002])
            try files.writeLog([0x4_0000_0000 + counter])
            guard counter > 1 else { return #expect(try files.read().1.transactionCount == 3) }
            let error = #expect(throws: EngineError.self) { try files.read() }
            #expect(error?.kind == .damaged && error?.description.contains("gap between zxids 0x100000002") == true)
        }
    }

    @Test("a corrupt snapshot is skipped only if the log has its transaction", arguments: [2, 3])
    func corruptSnapshot(counter: Int) async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeSnapshot(zxid: 0, [])
            try files.writeLog([0x1_0000_0001, 0x1_0000_0002])
            try files.writeLog([0x2_0000_0001])
            // No transaction has the zxid of the snapshot that starts an epoch.
            for name in ["snapshot.10000000\(counter)", "snapshot.200000000"] { try files.write(name, text: "torn") }
            guard counter > 2 else { return #expect(try files.read().1.transactionCount == 3) }
            let error = #expect(throws: EngineError.self) { try files.read() }
            #expect(error?.description.contains("snapshot.100000003: writes are missing") == true)
        }
    }

    @Test(
        "an imported ensemble continues above every epoch that clients can have seen",
        arguments: [("1", 1_001), ("7\n", 1_001), ("", 1_001), ("5000", 5_001)] as [(String, UInt64)])
    func epochs(accepted: String, epoch: UInt64) async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeLog([0x1_0000_0001])
            try files.write("acceptedEpoch", text: accepted)
            let (tree, report) = try files.read()
            #expect(report.lastZxid.rawValue == 0x1_0000_0001)
            #expect(tree.tree.lastZxid.rawValue == epoch << 32)
        }
    }

    @Test("zxids continue above a write that is in the snapshot but not in the log")
    func snapshotAheadOfLog() async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            try files.writeSnapshot(zxid: 10, [.init(path: "/p", pzxid: 12)])
            try files.writeLog([11])
            #expect(try files.read().0.tree.lastZxid.rawValue == 12)
        }
    }
}
