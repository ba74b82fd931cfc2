package import CoreTypes
package import ZooKeeperWire

/// The reads and writes of a finished transaction. They commit as one multi: a `checkRead` for each znode that the
/// transaction touched, and then the writes.
package struct CommitRequest: Sendable {
    package enum Write: Sendable {
        /// The mode is never sequential, because the transaction has already chosen the name.
        case create([UInt8]?, CreateMode, ttlMilliseconds: Int64?, ACL)
        case set([UInt8]?)
        case delete
    }

    package enum Outcome: Equatable, Sendable {
        case committed
        /// The read with this index is out of date. Nothing was written.
        case conflict(Int)
        /// An ACL, a quota or an invalid argument stopped the commit. Nothing was written.
        case failed(ErrorCode, path: [UInt8])
    }

    package var reads: [(path: [UInt8], condition: ReadCondition)] = []
    package var writes: [(path: [UInt8], write: Write)] = []

    private static let conflictCountMax = 256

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
    /// conflicted, and then has the lists of children, which conflict most often.
    package func claim(conflicts: [[UInt8]]) -> [UInt8] {
        func entries(of reads: [(path: [UInt8], condition: ReadCondition)]) -> [[UInt8]] {
            reads.filter { $0.condition.children != nil }.map { TicketQueue.entry(forChildrenOf: $0.path) }
                + reads.map { $0.path }
        }
        let all =
            entries(of: reads.filter { conflicts.suffix(Self.conflictCountMax).contains($0.path) }) + entries(of: reads)
        var bytes: [UInt8] = []
        for entry in all where bytes.count + entry.count < TicketQueue.claimByteCountMax {
            bytes += entry + [UInt8(ascii: "\n")]
        }
        return bytes
    }

    /// Decodes the reply to the multi.
    package func outcome(_ reply: RawSpan) throws(JuteError) -> Outcome {
        var reader = JuteReader(reply)
        var header = try MultiHeader(from: &reader)
        if header.isDone || header.operation != .error { return .committed }
        for index in 0..<reads.count + writes.count {
            let code = ErrorCode(rawValue: try reader.int32())
            if code != .ok {
                guard index < reads.count else { return .failed(code, path: writes[index - reads.count].path) }
                return code == .badVersion ? .conflict(index) : .failed(code, path: reads[index].path)
            }
            header = try MultiHeader(from: &reader)
        }
        throw JuteError(.unreasonableCount(header.operation.rawValue), offset: reader.offset)
    }
}
