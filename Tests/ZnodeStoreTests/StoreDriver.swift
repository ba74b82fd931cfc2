import CoreTypes
import LMDB
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import ZnodeTree
import ZooKeeperWire

@testable import ZnodeStore

extension RawSpan {
    var copied: [UInt8] { withUnsafeBytes { Array($0) } }
}

/// A row of any database, as arrays that expectations can take.
struct StoredRow: Equatable {
    var key: [UInt8]
    var value: [UInt8]

    init(key: [UInt8], value: [UInt8]) {
        self.key = key
        self.value = value
    }

    init(_ row: ModelZnodeBase.Row) { self.init(key: row.key, value: row.value) }
}

/// Drives a tree over a store with whole commands, as the engine would. A model store receives the same checkpoints.
final class StoreDriver {
    let directory: FilePath
    let store: ZnodeStore
    var tree: ZnodeTree
    let model: ModelZnodeBase
    private let output = ApplyOutput()
    private let session = SessionID(rawValue: 0x0100_0000_0000_0001)
    private let attachment = AttachmentID(rawValue: 4)
    var sequence: UInt64 = 0
    private var time: Int64 = 1_700_000_000_000

    init(_ directory: FilePath, options: ZnodeStoreOptions = .init(), model: ModelZnodeBase = .init()) throws {
        self.model = model
        self.directory = directory
        store = try ZnodeStore.open(directory, options: options)
        tree = try ZnodeTree.open(store)
    }

    func open(session: SessionID? = nil) throws {
        let body = ByteBuilder()
        OpenSessionBody(
            replica: ReplicaID(rawValue: 1), timeoutMilliseconds: 10_000, password: SessionPassword(high: 1, low: 2),
            isHidden: false
        ).append(to: body)
        try apply(CommandHeader(.openSession, session: session ?? self.session, attachment: attachment), body)
    }

    /// Executes the next command of the session.
    @discardableResult
    func run(_ operation: OpCode, _ fill: (ByteBuilder) -> Void) throws -> ErrorCode? {
        let body = ByteBuilder()
        fill(body)
        sequence += 1
        try apply(
            CommandHeader(kind: operation.rawValue, session: session, attachment: attachment, sequence: sequence), body)
        return output.results.first?.error
    }

    /// Changes the membership, which is opaque to the tree.
    func changeMembership(_ present: [UInt8], _ changed: [UInt8]) throws {
        let body = ByteBuilder()
        ChangeMembershipBody(
            expectedFirstSlot: tree.membershipFirstSlot, delaySlotCount: 1, present: present, changed: changed
        ).append(to: body)
        try apply(CommandHeader(.changeMembership), body)
    }

    @discardableResult
    func create(_ path: String, _ mode: CreateMode = .persistent, data: [UInt8]? = [1]) throws -> ErrorCode? {
        try run(.create2) { $0.append(createRequest: path, data: data, mode: mode) }
    }

    @discardableResult
    func set(_ path: String, _ data: [UInt8]) throws -> ErrorCode? {
        try run(.setData) { $0.append(setDataRequest: path, data: data, version: -1) }
    }

    @discardableResult
    func delete(_ path: String) throws -> ErrorCode? {
        try run(.delete) { $0.append(deleteRequest: path, version: -1) }
    }

    func data(_ path: String) throws -> [UInt8] {
        let bytes = Array(path.utf8)
        let body = ByteBuilder()
        _ = try tree.getData(bytes.span.bytes, identities: RawSpan(), into: body)
        var reader = JuteReader(body.bytes)
        guard let data = try reader.buffer() else { return [] }
        return data.copied
    }

    /// Freezes the delta, writes it to the store and the model, and drops it.
    func checkpoint() throws {
        let delta = tree.freeze()
        try store.writeCheckpoint(delta)
        model.writeCheckpoint(delta)
        try tree.dropFrozen()
    }

    private func apply(_ header: CommandHeader, _ body: ByteBuilder) throws(StorageFault) {
        let bytes = ByteBuilder()
        time += 1
        ProposalHeader(commandCount: 1, time: WallClockTime(rawValue: time)).append(to: bytes)
        CommandWriter.append(header, identities: RawSpan(), body: body.bytes, to: bytes)
        output.removeAll()
        try tree.apply(slot: tree.appliedSlot.next, proposal: bytes.bytes, into: output)
    }
}

extension ZnodeStore {
    func rows(_ section: Section) throws -> [StoredRow] {
        var rows: [StoredRow] = []
        try StoreView(tables).forEachRow(section) { key, value in
            rows.append(StoredRow(key: key.copied, value: value.copied))
            return true
        }
        return rows
    }

    func nodeRows() throws -> [StoredRow] { try rows(.nodes) }
    func chunkRows() throws -> [StoredRow] { try rows(.chunks) }
    func systemRows() throws -> [StoredRow] { try rows(.system) }
    func allRows() throws -> [[StoredRow]] { try Section.allCases.map(rows) }

    @discardableResult
    func compact() throws(StoreError) -> CompactionReport {
        while true { if let report = try perform(.compact).compaction { return report } }
    }

    /// Writes any rows as a store with valid page checksums.
    static func build(_ rows: [[StoredRow]], in path: FilePath) throws {
        let builder = try StoreBuilder(in: StoreDirectory(path), ZnodeStoreOptions.miniature.tuning)
        for (section, rows) in zip(Section.allCases, rows) {
            for (key, value) in rows.map({ ($0.key, $0.value) }) {
                try builder.append(section, key.span.bytes, value.span.bytes)
            }
        }
        try builder.finish()
        try StoreDirectory(path).switchToPrepared()
    }
}

extension ScratchDirectory {
    /// The names of the store's tables, relative to this directory.
    func tableNames() throws -> [String] {
        try fileSystem.list(file("znodes")).filter { $0.hasSuffix(".mdb") }.map { "znodes/\($0)" }
    }
}
