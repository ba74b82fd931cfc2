package import CoreTypes
package import ReplicaDirectory
package import SystemPackage
internal import ZooKeeperWire

/// The end of a stopped ZooKeeper server's history. The article *Following* has the format.
package struct ZooKeeperTail: Equatable, Sendable {
    package var server = 0
    /// Nil for a standalone server.
    package var quorum: ZooKeeperQuorum?
    package var readAt = WallClockTime.zero
    package private(set) var currentEpoch: UInt64 = 0
    private(set) var acceptedEpoch: UInt64 = 0
    /// The server's last zxid in its log or snapshots.
    package private(set) var last = Zxid.zero
    /// All transactions after `start`.
    private(set) var records: [ZooKeeperLog.Record] = []

    private static let magic: Int32 = 0x4156_5A54
    private static let version: Int32 = 1
    private static let byteCountMax = 256 << 20

    /// The history covers all epochs before the current one, even if that has no transaction yet.
    package var end: Zxid { max(last, Zxid(epoch: currentEpoch)) }
    var start: Zxid { records.first.map { Zxid(rawValue: $0.zxid.rawValue - 1) } ?? last }

    /// Reads about `byteCount` bytes of transactions, and no snapshot.
    package init(of directory: ZooKeeperDirectory, isStandalone: Bool, byteCount: Int) throws(EngineError) {
        var (logged, wanted) = ([ZooKeeperLog.Record](), byteCount)
        for file in try directory.requireLogs().reversed() where wanted > 0 {
            let found = try ZooKeeperLog(path: file.path).lastRecords(byteCount: wanted)
            wanted -= found.reduce(0) { $0 + $1.bytes.count + ZooKeeperLog.framingByteCount }
            logged = found + logged
        }
        let snapshots = try directory.files("snapshot.", in: directory.snapshots).map { Zxid(rawValue: $0.zxid) }
        for record in logged where record.zxid > last {
            // A snapshot between two records may have come from a leader. The log then lacks transactions, or has some
            // that were never committed.
            if record.zxid != last.next,
                !record.zxid.continues(after: last) || snapshots.contains(where: (last.next..<record.zxid).contains)
            {
                records = []
            }
            records.append(record)
            last = record.zxid
        }
        if let newest = snapshots.last, newest > last { (records, last) = ([], newest) }
        currentEpoch = isStandalone ? last.epoch : directory.epoch("currentEpoch") ?? 0
        acceptedEpoch = directory.epoch("acceptedEpoch") ?? 0
        guard isStandalone || currentEpoch > 0, !logged.isEmpty || !snapshots.isEmpty else {
            throw EngineError(
                .directoryNotUsable,
                "\(directory.snapshots): this server cannot vouch for any write, because it has no data or no valid "
                    + "currentEpoch; check the path, or use the other servers")
        }
    }

    /// Reads only the transactions that a copy at `position` needs: its own last one, and all later ones.
    package init(of directory: ZooKeeperDirectory, isStandalone: Bool, from position: Zxid) throws(EngineError) {
        var byteCount = 1 << 20
        var tail = try Self(of: directory, isStandalone: isStandalone, byteCount: byteCount)
        while tail.start > position, byteCount < Self.byteCountMax {
            byteCount *= 4
            tail = try Self(of: directory, isStandalone: isStandalone, byteCount: byteCount)
        }
        tail.records.removeFirst(tail.records.lastIndex { $0.zxid <= position } ?? 0)
        self = tail
    }

    /// ZooKeeper's election order. Of two equally advanced tails, the longer one wins.
    func isBehind(_ other: ZooKeeperTail) -> Bool {
        (currentEpoch, last, other.start, server) < (other.currentEpoch, other.last, start, other.server)
    }

    /// Throws if the server has taken part in an election since this tail was read from its directory.
    package func requireCurrent(in directory: ZooKeeperDirectory) throws(EngineError) {
        if directory.epoch("acceptedEpoch") ?? acceptedEpoch != acceptedEpoch { throw outdated }
    }

    var outdated: EngineError {
        EngineError(.stopped, "ZooKeeper has run since the tail of server \(server) was read; read all tails again")
    }

    package var encoded: [UInt8] {
        let bytes = ByteBuilder()
        for number in [Self.magic, Self.version] { bytes.append(bigEndian: number) }
        for number in [Int64(server), readAt.rawValue] { bytes.append(bigEndian: number) }
        for number in [currentEpoch, acceptedEpoch, last.rawValue] { bytes.append(bigEndian: number) }
        bytes.append(juteBoolean: quorum?.needsAll ?? false)
        bytes.append(juteVectorCount: quorum?.voters.count ?? 0)
        for voter in quorum?.voters.sorted() ?? [] { bytes.append(bigEndian: Int64(voter)) }
        bytes.append(juteVectorCount: records.count)
        for record in records { bytes.append(juteBytes: record.bytes) }
        let checksum = crc32c(bytes.bytes)
        bytes.append(bigEndian: checksum)
        return [UInt8](copying: bytes.bytes)
    }

    /// Reads a file of concatenated tails.
    package static func all(in path: FilePath) throws(EngineError) -> [ZooKeeperTail] {
        let stream = try ZooKeeperStream(path)
        var tails: [ZooKeeperTail] = []
        while stream.remainingByteCount > 0 {
            guard let tail = try? ZooKeeperTail(stream) else {
                throw EngineError(
                    .damaged,
                    "tail \(tails.count + 1) is truncated or corrupt; pass only the standard output of "
                        + "aviaryctl tail-zookeeper, from this release")
            }
            tails.append(tail)
        }
        return tails
    }

    private init?(_ stream: ZooKeeperStream) throws(EngineError) {
        var checksum: UInt32 = 0
        try stream.observe { bytes in checksum = unsafe crc32c(bytes.span.bytes, continuing: checksum) }
        guard try stream.int32() == Self.magic, try stream.int32() == Self.version else { return nil }
        (server, readAt) = (Int(try stream.int64()), WallClockTime(rawValue: try stream.int64()))
        currentEpoch = UInt64(bitPattern: try stream.int64())
        acceptedEpoch = UInt64(bitPattern: try stream.int64())
        last = Zxid(rawValue: UInt64(bitPattern: try stream.int64()))
        let needsAll = try stream.byte() != 0
        var voters: [Int] = []
        for _ in 0..<max(try stream.int32(), 0) { voters.append(Int(try stream.int64())) }
        quorum = voters.isEmpty ? nil : ZooKeeperQuorum(voters: voters, needsAll: needsAll)
        for _ in 0..<max(try stream.int32(), 0) { records.append(try .init(try stream.field() ?? [], from: stream)) }
        try stream.observe(nil)
        guard UInt32(bitPattern: try stream.int32()) == checksum else { return nil }
    }
}
