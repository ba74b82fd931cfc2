package import CoreTypes
package import ZooKeeperWire

/// The reads and writes of a finished transaction. They commit as one multi: a `checkRead` for each znode that the
/// transaction touched, the checks of its ranges and Stats, and then the writes.
package struct CommitRequest: Sendable {
    package enum Write: Sendable {
        /// The mode is never sequential, because the transaction has already chosen the name.
        case create([UInt8]?, CreateMode, ttlMilliseconds: Int64?, ACL)
        case set([UInt8]?)
        case delete
    }

    package enum Outcome: Equatable, Sendable {
        case committed
        /// The read of this path is out of date. Nothing was written.
        case conflict([UInt8])
        /// An ACL, a quota or an invalid argument stopped the commit. Nothing was written.
        case failed(ErrorCode, path: [UInt8])
    }

    package var reads: [(path: [UInt8], condition: ReadCondition)] = []
    package var ranges: [(path: [UInt8], condition: RangeCondition)] = []
    /// Nil for an absent znode. A field that is -1 was not read.
    package var stats: [(path: [UInt8], stat: Stat?)] = []
    package var writes: [(path: [UInt8], write: Write)] = []

    package var operationCount: Int { reads.count + ranges.count + stats.count + writes.count }

    /// A request that depends only on the data of one znode.
    package static func assuming(_ data: [UInt8], at path: [UInt8]) -> CommitRequest {
        var condition = ReadCondition(.persistent)
        condition.content = .bytes(data)
        return CommitRequest(reads: [(path, condition)])
    }

    /// The same request for a client with a chroot.
    package func rooted(at root: [UInt8]) -> CommitRequest {
        guard !root.isEmpty else { return self }
        func full(_ path: [UInt8]) -> [UInt8] { path.count == 1 ? root : root + path }
        return CommitRequest(
            reads: reads.map { (full($0), $1) }, ranges: ranges.map { (full($0), $1) },
            stats: stats.map { (full($0), $1) }, writes: writes.map { (full($0), $1) })
    }

    /// Divides `stats` among requests that each fit the size limit.
    package func statBatches(byteCountMax: Int) -> [CommitRequest] {
        let (countMax, overheadByteCount) = (8_192, 96)
        var (batches, byteCount) = ([CommitRequest](), 0)
        for check in stats {
            let size = check.path.count + overheadByteCount
            if batches.last?.stats.count ?? countMax == countMax || byteCount + size > byteCountMax {
                batches.append(CommitRequest())
                byteCount = 0
            }
            batches[batches.count - 1].stats.append(check)
            byteCount += size
        }
        return batches
    }

    /// Appends the body of the multi.
    package func encode(into bytes: ByteBuilder) {
        func begin(_ operation: OpCode, _ path: [UInt8]) {
            MultiHeader(operation: operation, error: ErrorCode(rawValue: -1)).encode(into: bytes)
            bytes.append(juteBytes: path)
        }
        let anyVersion: Int32 = -1
        for (path, condition) in reads {
            begin(.checkRead, path)
            condition.encode(into: bytes)
        }
        for (path, condition) in ranges {
            begin(.checkRange, path)
            condition.encode(into: bytes)
        }
        for (path, stat) in stats {
            begin(stat == nil ? .checkRead : .checkStat, path)
            if stat == nil { ReadCondition(.absent).encode(into: bytes) } else { bytes.append(bigEndian: anyVersion) }
            stat?.encode(into: bytes)
        }
        for (path, write) in writes {
            switch write {
            case .create(let data, let mode, let ttl, let acl):
                begin(ttl == nil ? .create : .createTTL, path)
                bytes.append(juteBytes: data)
                acl.encode(into: bytes)
                bytes.append(bigEndian: mode.rawValue)
                if let ttl { bytes.append(bigEndian: ttl) }
            case .set(let data):
                begin(.setData, path)
                bytes.append(juteBytes: data)
                bytes.append(bigEndian: anyVersion)
            case .delete:
                begin(.delete, path)
                bytes.append(bigEndian: anyVersion)
            }
        }
        MultiHeader.end.encode(into: bytes)
    }

    /// The data of a priority ticket for this transaction. Its size is limited, so it begins with the paths that have
    /// conflicted, and then has the lists of children, which conflict most often. A range claims its whole list, and so
    /// only after it has conflicted.
    package func claim(conflicts: [[UInt8]], byteCountMax: Int = TicketQueue.claimByteCountMax) -> [UInt8] {
        let lists =
            reads.filter { $0.condition.children != nil }.map(\.path)
            + ranges.map(\.path).filter { conflicts.contains($0) } + stats.map(\.path)
        let entries = lists.map { ($0, TicketQueue.entry(forChildrenOf: $0)) } + checkedPaths.map { ($0, $0) }
        let all = (entries.filter { conflicts.contains($0.0) } + entries).map(\.1)
        var bytes: [UInt8] = []
        for entry in all where bytes.count + entry.count < byteCountMax {
            bytes += entry + [UInt8(ascii: "\n")]
        }
        return bytes
    }

    /// The paths that a claim needs in order to prevent another conflict like the last one.
    ///
    /// A transaction that takes the head of a queue conflicts at another znode each time. Claiming that znode would not help
    /// the next attempt, so the cause is the listing that led to it.
    package func causes(ofLastOf conflicts: [[UInt8]]) -> [[UInt8]] {
        guard let last = conflicts.last else { return [] }
        return ranges.isEmpty || conflicts.dropLast().contains(last) ? [last] : ranges.map(\.path)
    }

    private var checkedPaths: [[UInt8]] { reads.map(\.path) + ranges.map(\.path) + stats.map(\.path) }

    /// Decodes the reply to the multi.
    package func outcome(_ reply: RawSpan) throws(JuteError) -> Outcome {
        var reader = JuteReader(reply)
        var header = try MultiHeader(from: &reader)
        if header.isDone || header.operation != .error { return .committed }
        for index in 0..<operationCount {
            let code = ErrorCode(rawValue: try reader.int32())
            if code != .ok {
                let paths = checkedPaths
                guard index < paths.count else { return .failed(code, path: writes[index - paths.count].path) }
                return code.isConflict ? .conflict(paths[index]) : .failed(code, path: paths[index])
            }
            header = try MultiHeader(from: &reader)
        }
        throw JuteError(.unreasonableCount(header.operation.rawValue), offset: reader.offset)
    }
}
