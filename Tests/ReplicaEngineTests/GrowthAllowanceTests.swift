import CoreTypes
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

@Suite("The growth of a tree on a disk that has only its reserve")
struct GrowthAllowanceTests {
    private let cluster: TestCluster
    private var allowance = GrowthAllowance()

    /// The size of a znode with a path of four bytes and no data.
    private let znodeByteCount = 132

    init() throws { cluster = try TestCluster.serving { _ in } }

    private mutating func classify(
        _ operation: OpCode, behind byteCount: Int = 0, _ fill: (ByteBuilder) -> Void
    ) throws -> WriteClass? {
        let body = ByteBuilder()
        fill(body)
        let engine = try #require(cluster.leader?.engine)
        return engine.shared.withLock { allowance.classify(operation, body.bytes, behind: byteCount, in: &$0) }
    }

    private mutating func create(growth: Int, _ mode: CreateMode = .persistent, behind byteCount: Int = 0) throws
        -> WriteClass?
    {
        let data = [UInt8](repeating: 0, count: growth - znodeByteCount)
        return try classify(.create, behind: byteCount) { $0.append(createRequest: "/new", data: data, mode: mode) }
    }

    @Test("one request may add 4 KiB, and a small ACL is always allowed")
    mutating func request() throws {
        #expect(try create(growth: 4_096) == .small)
        #expect(try create(growth: 4_097) == .growth)
        // The request has 35 bytes besides its path.
        for (length, expected) in [(989, nil), (990, WriteClass.small)] {
            let path = "/" + String(repeating: "a", count: length - 1)
            let found = try classify(.setACL) { $0.append(setACLRequest: path, acl: .worldAnyoneAll, version: -1) }
            #expect(found == expected)
        }
    }

    @Test(
        "the tree may grow by a 64th, within 256 KiB and 16 MiB",
        arguments: [(0, 256 << 10), (64 << 20, 1 << 20), (4 << 30, 16 << 20)])
    mutating func total(treeByteCount: Int, expected: Int) throws {
        // Writes in flight count as part of the tree.
        #expect(try create(growth: 1_000, behind: treeByteCount) == .small)
        #expect(try create(growth: 1_000, behind: treeByteCount + expected - 1_000) == .small)
        #expect(try create(growth: 1_000, behind: treeByteCount + expected - 900) == .growth)
    }

    @Test("locks have twice that allowance")
    mutating func locks() throws {
        for number in 0..<128 {
            #expect(try create(growth: 4_096, .ephemeral) == .small)
            cluster.leader?.submit(.create) { $0.append(createRequest: "/\(number)", data: [], mode: .ephemeral) }
            cluster.wait("the lock", milliseconds: 1_000) { cluster.leader?.has("/\(number)") == true }
        }
        #expect(try create(growth: 4_096, .ephemeral) == .growth)
    }
}
