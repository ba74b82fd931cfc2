internal import CoreTypes
internal import ReplicaDirectory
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

    /// An encoded transaction, as a log stores it and a leader sends it.
    struct Record: Equatable, Sendable {
        let bytes: [UInt8]

        init(_ bytes: [UInt8], from stream: ZooKeeperStream) throws(EngineError) {
            self.bytes = bytes
            guard bytes.count >= ZooKeeperLog.headerByteCount, zxid > .zero, zxid <= ImportedTree.zxidMax else {
                throw stream.damaged("a transaction has no valid zxid")
            }
        }

        var zxid: Zxid { Zxid(rawValue: bytes.bigEndian(at: 12)) }
        var time: WallClockTime { WallClockTime(rawValue: bytes.bigEndian(at: 20)) }
        var type: Int32 { bytes.bigEndian(at: 28) }

        func decoded() throws(EngineError) -> Transaction {
            do throws(any Error) {
                let (bytes, session) = (bytes, SessionID(wireValue: bytes.bigEndian(at: 0)))
                var reader = unsafe JuteReader(bytes.span.bytes)
                _ = try reader.bytes(ZooKeeperLog.headerByteCount)
                let changes = try ZooKeeperLog.changes(type, &reader, session)
                var transaction = Transaction(session: session, zxid: zxid, time: time, changes: changes)
                if reader.remaining == 12, try reader.int32() == ZooKeeperDigest.version {
                    transaction.digest = UInt64(bitPattern: try reader.int64())
                }
                return transaction
            } catch {
                throw EngineError(.damaged, "ZooKeeper's transaction \(zxid.text) cannot be read: \(error)")
            }
        }
    }

    enum Change {
        case openSession(timeoutMilliseconds: UInt32)
        /// `paths` lists the session's ephemeral znodes, if the record includes them.
        case closeSession(paths: [[UInt8]]?)
        /// `parentCount` is the number of children created under the parent so far. It is nil in old files.
        case create(path: [UInt8], data: [UInt8]?, acl: [UInt8], owner: ZnodeOwner, parentCount: Int32?)
        case delete(path: [UInt8])
        case setData(path: [UInt8], data: [UInt8]?, version: Int32)
        case setACL(path: [UInt8], acl: [UInt8], version: Int32)
    }

    private static let magic: Int32 = 0x5A4B_4C47
    private static let headerByteCount = 32
    /// The checksum and the length before a record, and the marker after it.
    static let framingByteCount = 13
    private static let endOfRecord = UInt8(ascii: "B")

    let path: FilePath

    /// Calls `body` with each transaction, up to the end of the file or a torn last record, which was never
    /// acknowledged.
    ///
    /// - Throws: an error if the file is corrupt, including a complete record with a wrong checksum. ZooKeeper also
    ///   refuses to start with such a file.
    func read(_ body: (Transaction) throws(EngineError) -> Void) throws(EngineError) {
        guard let stream = try open() else { return }
        while let record = try next(stream) { try body(try record.decoded()) }
        try checkEnd(stream)
    }

    /// Like `read`, but returns only the last records, which have at least `byteCount` bytes if the file does. Earlier
    /// records are skipped by their lengths.
    func lastRecords(byteCount: Int) throws(EngineError) -> [Record] {
        guard let stream = try open() else { return [] }
        var offsets = [stream.offset]
        while let count = try frame(stream)?.count {
            stream.seek(to: stream.offset + UInt64(count))
            guard try stream.byte() == Self.endOfRecord else { break }
            offsets.append(stream.offset)
        }
        let end = offsets[offsets.count - 1]
        stream.seek(to: offsets.last { end - $0 >= byteCount } ?? offsets[0])
        var records: [Record] = []
        while let record = try next(stream) { records.append(record) }
        try checkEnd(stream)
        return records
    }

    /// Returns a stream at the first record. Nil if ZooKeeper has created the file, but not written its header.
    func open() throws(EngineError) -> ZooKeeperStream? {
        let stream = try ZooKeeperStream(path)
        if stream.remainingByteCount == 0 { return nil }
        let magic = try stream.int32()
        guard magic != 0 else {
            throw stream.damaged(
                "the log begins with zeros, as after a crash before its first sync, and ZooKeeper refuses it too; if it is the "
                    + "newest log and holds only zeros, move it away and repeat the command; otherwise use another server's files"
            )
        }
        guard magic == Self.magic, try stream.int32() == 2 else {
            throw stream.damaged("not a ZooKeeper transaction log")
        }
        _ = try stream.int64()
        return stream
    }

    /// Returns nil, and leaves the stream where it was, unless a complete record follows.
    func next(_ stream: ZooKeeperStream) throws(EngineError) -> Record? {
        let start = stream.offset
        guard let (checksum, count) = try frame(stream), case let bytes = try stream.bytes(count),
            try stream.byte() == Self.endOfRecord
        else {
            stream.seek(to: start)
            return nil
        }
        guard Self.checksum(bytes) == checksum else { throw stream.damaged("the checksum of a record does not match") }
        return try Record(bytes, from: stream)
    }

    private func frame(_ stream: ZooKeeperStream) throws(EngineError) -> (checksum: Int64, count: Int)? {
        guard stream.remainingByteCount >= 12 else { return nil }
        let (checksum, count) = (try stream.int64(), Int(try stream.int32()))
        return count >= Self.headerByteCount && stream.remainingByteCount > count ? (checksum, count) : nil
    }

    private static func checksum(_ record: some Collection<UInt8>) -> Int64 {
        var sum = Adler32()
        sum.add(Array(record))
        return Int64(sum.value)
    }

    /// Checks that the unreadable bytes at the stream's position can be padding, or a write that a crash left
    /// incomplete. ZooKeeper assumes this of every unreadable record. But an intact record never follows an incomplete
    /// one, so this method searches for one and reports corruption if it finds it.
    private func checkEnd(_ stream: ZooKeeperStream) throws(EngineError) {
        let (start, zeros) = (stream.offset, [UInt8](repeating: 0, count: ZooKeeperStream.pieceByteCount))
        var (rest, count) = ([UInt8](), 0)
        while count < 1 << 26, case let piece = try stream.source(start + UInt64(count)), !piece.isEmpty {
            if unsafe !zeros.span.bytes.begins(with: piece.span.bytes) {
                rest += repeatElement(0, count: count - rest.count) + piece
            }
            count += piece.count
        }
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
            if reader.remaining == 0 || isDigest { return [.closeSession(paths: nil)] }
            for _ in 0..<(try reader.vectorCount(elementByteCountMin: 4) ?? 0) {
                paths.append([UInt8](copying: try reader.string()))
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
            return [.setACL(path: path, acl: list, version: try reader.int32())]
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
