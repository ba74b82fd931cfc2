internal import CoreTypes
internal import ReplicaEngine
internal import SystemPackage
internal import ZnodeTree
internal import ZooKeeperWire

/// A transaction log file of ZooKeeper 3.4 to 3.9.
struct ZooKeeperLog {
    /// The changes of one zxid.
    struct Transaction {
        var session: SessionID
        var zxid: Zxid
        var time: WallClockTime
        var changes: [Change]
        /// The tree's digest after this transaction. Present since ZooKeeper 3.6.
        var digest: UInt64?
    }

    enum Change {
        case openSession(timeoutMilliseconds: UInt32)
        /// `paths` lists the session's ephemeral znodes, if the record includes them.
        case closeSession(paths: [[UInt8]])
        /// `parentCount` is the number of children created under the parent so far. It is nil in old files.
        case create(path: [UInt8], data: [UInt8]?, acl: [UInt8], owner: ZnodeOwner, parentCount: Int32?)
        case delete(path: [UInt8])
        case setData(path: [UInt8], data: [UInt8]?, version: Int32)
        case setAccess(path: [UInt8], acl: [UInt8], version: Int32)
    }

    private static let magic: Int32 = 0x5A4B_4C47
    private static let headerByteCount = 32
    private static let endOfRecord = UInt8(ascii: "B")

    let path: FilePath

    /// Calls `body` with each transaction, up to the end of the file or a torn last record, which was never
    /// acknowledged.
    ///
    /// - Throws: an error if the file is corrupt, including a complete record with a wrong checksum. ZooKeeper also
    ///   refuses to start with such a file.
    func read(_ body: (Transaction) throws(EngineError) -> Void) throws(EngineError) {
        let stream = try ZooKeeperStream(path)
        // An empty file is not corrupt: ZooKeeper created it, but stopped before it wrote the header.
        if stream.remainingByteCount == 0 { return }
        guard try stream.int32() == Self.magic, try stream.int32() == 2 else {
            throw stream.damaged("not a ZooKeeper transaction log")
        }
        _ = try stream.int64()
        while let record = try next(stream) { try body(try Self.transaction(record, stream)) }
    }

    private func next(_ stream: ZooKeeperStream) throws(EngineError) -> [UInt8]? {
        let start = stream.offset
        guard stream.remainingByteCount >= 12 else { return nil }
        let checksum = try stream.int64()
        let count = try stream.int32()
        guard count >= Self.headerByteCount, stream.remainingByteCount > UInt64(count) else {
            return try end(stream, start)
        }
        let record = try stream.bytes(Int(count))
        guard try stream.byte() == Self.endOfRecord else { return try end(stream, start) }
        guard Self.checksum(record) == checksum else {
            throw stream.damaged("the checksum of a record does not match")
        }
        return record
    }

    private static func checksum(_ record: some Collection<UInt8>) -> Int64 {
        var sum = Adler32()
        sum.add(Array(record))
        return Int64(sum.value)
    }

    /// Handles an unreadable record at offset `start`. Returns nil if the record can be a write that a crash left
    /// incomplete at the end of the log. ZooKeeper assumes this of every unreadable record. But an intact record never
    /// follows an incomplete one, so this method searches for one and reports corruption if it finds it.
    private func end(_ stream: ZooKeeperStream, _ start: UInt64) throws(EngineError) -> [UInt8]? {
        let rest = try stream.peek(from: start, byteCountMax: 1 << 26)
        // Search for an end-of-record marker followed by the four zero bytes that start the next checksum.
        for place in rest.indices where rest[place] == Self.endOfRecord {
            let next = place + 1
            guard next + 12 < rest.count, rest[next..<(next + 4)].allSatisfy({ $0 == 0 }) else { continue }
            let numbers = rest[next..<(next + 12)].reduce(into: (UInt64(0), UInt64(0))) { numbers, byte in
                numbers = (numbers.0 << 8 | numbers.1 >> 24, (numbers.1 << 8 | UInt64(byte)) & 0xFFFF_FFFF)
            }
            let end = next + 12 + Int(numbers.1)
            guard numbers.1 >= Self.headerByteCount, end < rest.count, rest[end] == Self.endOfRecord,
                Self.checksum(rest[(next + 12)..<end]) == Int64(bitPattern: numbers.0)
            else { continue }
            throw EngineError(
                .damaged, "\(path), offset \(start): a record is corrupt, and intact records follow it")
        }
        return nil
    }

    private static func transaction(_ record: [UInt8], _ stream: ZooKeeperStream) throws(EngineError) -> Transaction {
        do throws(any Error) {
            var reader = unsafe JuteReader(record.span.bytes)
            let session = SessionID(wireValue: try reader.int64())
            _ = try reader.int32()
            let zxid = Zxid(rawValue: UInt64(bitPattern: try reader.int64()))
            let time = WallClockTime(rawValue: try reader.int64())
            guard zxid <= ZooKeeperImport.zxidMax else { throw stream.damaged("zxid \(zxid.rawValue)") }
            let type = try reader.int32()
            let changes = try changes(type, &reader, session)
            var transaction = Transaction(session: session, zxid: zxid, time: time, changes: changes)
            if reader.remaining == 12, try reader.int32() == ZooKeeperDigest.version {
                transaction.digest = UInt64(bitPattern: try reader.int64())
            }
            return transaction
        } catch {
            throw stream.damaged("a record cannot be read: \(error)")
        }
    }

    @_lifetime(reader: copy reader)
    private static func changes(_ type: Int32, _ reader: inout JuteReader, _ session: SessionID) throws -> [Change] {
        switch OpCode(rawValue: type) {
        case .createSession: return [.openSession(timeoutMilliseconds: UInt32(clamping: try reader.int32()))]
        case .closeSession:
            // Since ZooKeeper 3.6, a close-session record may list the paths of the session's ephemerals, and may end
            // with a tree digest. A digest starts with its version, 2, which looks like the count of a list of two
            // paths. The length tells them apart: a digest alone has exactly 12 bytes, and such a list is longer.
            var paths: [[UInt8]] = []
            var ahead = reader
            let isDigest = try reader.remaining == 12 && ahead.int32() == ZooKeeperDigest.version
            if reader.remaining > 0, !isDigest {
                for _ in 0..<(try reader.vectorCount(elementByteCountMin: 4) ?? 0) {
                    paths.append([UInt8](copying: try reader.string()))
                }
            }
            return [.closeSession(paths: paths)]
        case .create, .create2, .createContainer, .createTTL: return [try create(type, &reader, session)]
        case .delete, .deleteContainer: return [.delete(path: [UInt8](copying: try reader.string()))]
        case .setData, .reconfig:
            let path = [UInt8](copying: try reader.string())
            let data = try bytes(&reader)
            return [.setData(path: path, data: data, version: try reader.int32())]
        case .setACL:
            let path = [UInt8](copying: try reader.string())
            let list = try ACL(from: &reader).stored
            return [.setAccess(path: path, acl: list, version: try reader.int32())]
        case .check:
            _ = try reader.string()
            _ = try reader.int32()
            return []
        case .error:
            _ = try reader.int32()
            return []
        case .multi: return try multi(&reader, session)
        default: throw JuteError(.unreasonableCount(type), offset: reader.offset)
        }
    }

    @_lifetime(reader: copy reader)
    private static func multi(_ reader: inout JuteReader, _ session: SessionID) throws -> [Change] {
        var (found, hasFailed) = ([Change](), false)
        for _ in 0..<(try reader.vectorCount(elementByteCountMin: 8) ?? 0) {
            let type = try reader.int32()
            let part = try bytes(&reader) ?? []
            if type == OpCode.error.rawValue { hasFailed = true }
            guard type != OpCode.multi.rawValue else {
                throw JuteError(.unreasonableCount(type), offset: reader.offset)
            }
            var inner = unsafe JuteReader(part.span.bytes)
            found += try changes(type, &inner, session)
        }
        return hasFailed ? [] : found
    }

    @_lifetime(reader: copy reader)
    private static func create(_ type: Int32, _ reader: inout JuteReader, _ session: SessionID) throws -> Change {
        let path = [UInt8](copying: try reader.string())
        let data = try bytes(&reader)
        let list = try ACL(from: &reader).stored
        var owner = ZnodeOwner.none
        if OpCode(rawValue: type) == .createContainer { owner = .container }
        if OpCode(rawValue: type) == .create || OpCode(rawValue: type) == .create2, try reader.boolean() {
            owner = ZnodeOwner(session)
        }
        // Create records from before ZooKeeper 3.4 end here, without the parent's count of created children.
        let parentCount = reader.remaining >= 4 ? try reader.int32() : -1
        if OpCode(rawValue: type) == .createTTL { owner = ZnodeOwner(ttlMilliseconds: try reader.int64()) ?? .none }
        return .create(
            path: path, data: data, acl: list, owner: owner, parentCount: parentCount == -1 ? nil : parentCount)
    }

    @_lifetime(reader: copy reader)
    private static func bytes(_ reader: inout JuteReader) throws -> [UInt8]? {
        guard let found = try reader.buffer() else { return nil }
        return [UInt8](copying: found)
    }
}
