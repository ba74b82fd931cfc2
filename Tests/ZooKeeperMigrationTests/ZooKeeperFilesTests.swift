import CoreTypes
import PosixIO
import ReplicaEngine
import SystemPackage
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import DirectoryTools
@testable import ZooKeeperMigration

/// Writes ZooKeeper snapshots and logs with given contents, for tests.
struct ZooKeeperFiles {
    let folder: String

    init(_ folder: String) throws {
        self.folder = folder
        try RealFileSystem().createDirectories(FilePath("\(folder)/version-2"))
    }

    struct Node {
        var path: String
        var acl: Int64 = -1
        var pzxid: Int64 = 1
        var createCount: Int32 = 0
    }

    func write(_ name: String, _ bytes: ByteBuilder) throws {
        let (fileSystem, path) = (RealFileSystem(), FilePath("\(folder)/version-2/\(name)"))
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
        try fileSystem.open(path, [.write, .create]).write(bytes.bytes, at: 0)
    }

    func writeSnapshot(zxid: Int, _ nodes: [Node], digest: (zxid: Int64, value: Int64)? = nil) throws {
        let bytes = ByteBuilder()
        for number in [0x5A4B_534E, 2] as [Int32] { bytes.append(bigEndian: number) }
        bytes.append(bigEndian: Int64(-1))
        for _ in 0..<2 { bytes.append(juteVectorCount: 0) }
        for node in [Node(path: "")] + nodes {
            bytes.append(juteString: node.path)
            bytes.append(juteBytes: [])
            bytes.append(bigEndian: node.acl)
            for number in [1, 1, 1_000, 1_000] as [Int64] { bytes.append(bigEndian: number) }
            for number in [0, node.createCount, 0] as [Int32] { bytes.append(bigEndian: number) }
            for number in [0, node.pzxid] as [Int64] { bytes.append(bigEndian: number) }
        }
        bytes.append(juteString: "/")
        seal(bytes)
        if let digest {
            bytes.append(bigEndian: digest.zxid)
            bytes.append(bigEndian: Int32(2))
            bytes.append(bigEndian: digest.value)
            seal(bytes)
        }
        try write("snapshot.\(String(zxid, radix: 16))", bytes)
    }

    private func seal(_ bytes: ByteBuilder) {
        var sum = Adler32()
        sum.add([UInt8](copying: bytes.bytes))
        bytes.append(bigEndian: Int64(sum.value))
        bytes.append(juteString: "/")
    }

    /// Encodes a log of session 5's records, each with a zxid, a type and a body.
    static func log(_ records: [(zxid: Int64, type: Int32, body: (ByteBuilder) -> Void)]) -> ByteBuilder {
        let bytes = ByteBuilder()
        for number in [0x5A4B_4C47, 2, 0, 0] as [Int32] { bytes.append(bigEndian: number) }
        for record in records {
            let payload = ByteBuilder()
            payload.append(bigEndian: Int64(5))
            payload.append(bigEndian: Int32(0))
            payload.append(bigEndian: record.zxid)
            payload.append(bigEndian: 2_000 + record.zxid)
            payload.append(bigEndian: record.type)
            record.body(payload)
            var sum = Adler32()
            sum.add([UInt8](copying: payload.bytes))
            bytes.append(bigEndian: Int64(sum.value))
            bytes.append(juteBytes: [UInt8](copying: payload.bytes))
            bytes.append(bigEndian: UInt8(ascii: "B"))
        }
        for _ in 0..<64 { bytes.append(bigEndian: Int64(0)) }
        return bytes
    }

    static func create(_ path: String, parentCount: Int32) -> (ByteBuilder) -> Void {
        { bytes in
            bytes.append(juteString: path)
            bytes.append(juteBytes: [1])
            ACL([ACLEntry(permissions: .read, scheme: "world", id: "anyone")]).encode(into: bytes)
            bytes.append(juteBoolean: false)
            bytes.append(bigEndian: parentCount)
        }
    }

    static func delete(_ path: String) -> (ByteBuilder) -> Void { { $0.append(juteString: path) } }

    /// Writes a log file that creates one znode for each zxid.
    func writeLog(_ zxids: [Int64]) throws {
        let records = zxids.map { (zxid: $0, type: 1 as Int32, body: Self.create("/n\($0)", parentCount: -1)) }
        try write("log.\(String(zxids[0], radix: 16))", Self.log(records))
    }

    func write(_ name: String, text: String) throws {
        let bytes = ByteBuilder()
        bytes.append(utf8: text)
        try write(name, bytes)
    }

    func read() throws(EngineError) -> (StoppedTree, ZooKeeperImport.Report) {
        let new = "\(folder).new"
        let report = try ZooKeeperImport(from: folder, logSource: folder, scratch: "/tmp")
            .run(into: NewDirectory(new, logDirectory: nil)) { _ in }
        return (try StoppedDirectory(new, logDirectory: nil).openTree(), report)
    }
}

@Suite("ZooKeeper's files")
struct ZooKeeperFilesTests {
    @Test("replaying the log makes a fuzzy snapshot consistent")
    func fuzzySnapshot() async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            // /gone was deleted before the snapshot reached it. /p was written before its child /p/c was deleted. The
            // ACL of /late was added after the ACL table was written.
            try files.writeSnapshot(
                zxid: 10,
                [
                    .init(path: "/p", pzxid: 9, createCount: 1), .init(path: "/q", pzxid: 9, createCount: 1),
                    .init(path: "/late", acl: 7),
                ])
            let log = ZooKeeperFiles.log([
                (9, 2, ZooKeeperFiles.delete("/p")), (11, 1, ZooKeeperFiles.create("/gone/child", parentCount: 1)),
                (12, 2, ZooKeeperFiles.delete("/gone/child")), (13, 2, ZooKeeperFiles.delete("/gone")),
                (14, 2, ZooKeeperFiles.delete("/p/c")), (15, 1, ZooKeeperFiles.create("/late", parentCount: 3)),
                (16, 1, ZooKeeperFiles.create("/p/new", parentCount: 2)), (17, 2, ZooKeeperFiles.delete("/q/c")),
            ])
            try files.write("log.9", log)
            let (tree, report) = try files.read()
            #expect(report.transactionCount == 7 && report.lastZxid.rawValue == 17 && report.lastTime.rawValue == 2_017)
            #expect(try tree.znode(at: Array("/gone".utf8)) == nil)
            let parent = try #require(try tree.znode(at: Array("/p".utf8)))
            #expect(parent.pzxid.rawValue == 16 && parent.createCount == 2 && parent.childCount == 1)
            #expect(try tree.znode(at: Array("/q".utf8))?.pzxid.rawValue == 17)
            #expect(try tree.acl(of: Array("/late".utf8)).first?.permissions == .read)
            #expect(try tree.znode(at: Array("/".utf8))?.pzxid.rawValue == 15)
        }
    }

    @Test("corruption is never mistaken for the end of the log")
    func damage() async throws {
        try await withScratchDirectory { scratch in
            let files = try ZooKeeperFiles("\(scratch)/zookeeper")
            let records = (1...5 as ClosedRange<Int64>).map { number in
                (zxid: number, type: 1 as Int32, body: ZooKeeperFiles.create("/n\(number)", parentCount: Int32(number)))
            }
            let whole = [UInt8](copying: ZooKeeperFiles.log(records).bytes)
            let recordByteCount = (whole.count - 16 - 64 * 8) / 5
            func tree(of bytes: [UInt8]) throws(EngineError) -> UInt64 {
                let builder = ByteBuilder()
                builder.append(bytes.span.bytes)
                do { try files.write("log.1", builder) } catch { throw EngineError(.stopped, "\(error)") }
                removeTree(FilePath("\(scratch)/zookeeper.new"), RealFileSystem())
                return try files.read().0.tree.nodeCount
            }
            #expect(try tree(of: whole) == 4 + 5)
            // A torn tail: half of the last record, followed by zeros or the end of the file.
            let half = 16 + 4 * recordByteCount + 40
            #expect(try tree(of: Array(whole[..<half]) + [UInt8](repeating: 0, count: 500)) == 4 + 4)
            #expect(try tree(of: Array(whole[..<half])) == 4 + 4)
            // Any flipped bit before the last record must be reported as corruption.
            var random = SplitMix64(seed: 2)
            for _ in 0..<60 {
                var bytes = whole
                bytes[16 + Int(random.next() % UInt64(3 * recordByteCount))] ^= 1 << UInt8(random.next() % 8)
                #expect(throws: EngineError.self) { try tree(of: bytes) }
            }
        }
    }

    @Test("a tree that was never written to, and the first log of a later epoch")
    func beginnings() async throws {
        try await withScratchDirectory { scratch in
            let fresh = try ZooKeeperFiles("\(scratch)/fresh")
            try fresh.writeSnapshot(zxid: 0, [], digest: (0, 0))
            #expect(try fresh.read().1.digest == .none)
            let leader = try ZooKeeperFiles("\(scratch)/leader")
            let zxid = 1 << 32 + 1 as Int64
            try leader.write(
                "log.100000001", ZooKeeperFiles.log([(zxid, 1, ZooKeeperFiles.create("/a", parentCount: 1))]))
            #expect(try leader.read().1.lastZxid.wireValue == zxid)
        }
    }
}
