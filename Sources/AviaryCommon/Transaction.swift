package import CoreTypes
internal import ZooKeeperWire

/// A list of operations that are applied atomically, like ZooKeeper's multi. The closure passed to `transaction` builds
/// one.
public struct Transaction: Sendable {
    /// The result of one operation.
    public enum Outcome: Hashable, Sendable {
        /// The path and Stat of the created znode.
        case created(path: String, stat: NodeStat)
        /// The Stat after the data was set.
        case set(NodeStat)
        /// The znode was deleted.
        case deleted
        /// The version check passed.
        case checked
    }

    package enum Operation: Sendable {
        case create(String, [UInt8]?, NodeMode, [AccessRule])
        case set(String, [UInt8]?, Int32)
        case delete(String, Int32)
        case check(String, Int32)

        var path: String {
            switch self {
            case .create(let path, _, _, _), .set(let path, _, _), .delete(let path, _), .check(let path, _): path
            }
        }

        var mode: NodeMode? {
            if case .create(_, _, let mode, _) = self { mode } else { nil }
        }
    }

    package private(set) var operations: [Operation] = []

    /// Creates an empty transaction.
    public init() {}

    /// Creates a znode.
    public mutating func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent, access: [AccessRule] = [.open]
    ) {
        operations.append(.create(path, data, mode, access))
    }

    /// Sets the data of a znode if its version matches. A nil `version` matches any version.
    public mutating func set(_ path: String, _ data: [UInt8]?, version: Int32? = nil) {
        operations.append(.set(path, data, version ?? -1))
    }

    /// Deletes a znode if its version matches. A nil `version` matches any version.
    public mutating func delete(_ path: String, version: Int32? = nil) {
        operations.append(.delete(path, version ?? -1))
    }

    /// Makes the transaction fail unless the znode exists and its version matches. A nil `version` matches any version.
    public mutating func check(_ path: String, version: Int32? = nil) {
        operations.append(.check(path, version ?? -1))
    }
}

extension Transaction {
    /// A transaction of one operation, which a fence can extend.
    package init(_ operation: Operation) { operations = [operation] }

    /// The transaction with first operations that require znodes to exist.
    func checking(_ paths: [String]) -> Transaction {
        var checked = self
        checked.operations.insert(contentsOf: paths.map { .check($0, -1) }, at: 0)
        return checked
    }

    /// Encodes the transaction as the body of a multi request.
    package func encode(into bytes: ByteBuilder) {
        var last: (access: [AccessRule], acl: ACL) = ([], ACL([AccessRule]()))
        for operation in operations {
            let none = ErrorCode(rawValue: -1)
            switch operation {
            case .create(let path, let data, let mode, let access):
                if access != last.access { last = (access, ACL(access)) }
                MultiHeader(operation: mode.operation, error: none).encode(into: bytes)
                bytes.append(
                    createRequest: path, data: data, acl: last.acl, mode: mode.createMode,
                    ttlMilliseconds: mode.timeToLiveMilliseconds)
            case .set(let path, let data, let version):
                MultiHeader(operation: .setData, error: none).encode(into: bytes)
                bytes.append(setDataRequest: path, data: data, version: version)
            case .delete(let path, let version):
                MultiHeader(operation: .delete, error: none).encode(into: bytes)
                bytes.append(deleteRequest: path, version: version)
            case .check(let path, let version):
                MultiHeader(operation: .check, error: none).encode(into: bytes)
                bytes.append(deleteRequest: path, version: version)
            }
        }
        MultiHeader.end.encode(into: bytes)
    }

    /// Decodes the reply to the multi request.
    ///
    /// - Throws: the error of the operation that failed, with its path.
    package func outcomes(_ body: ResultBody) throws(AviaryError) -> [Outcome] {
        do {
            return try readOutcomes(body)
        } catch let error as AviaryError {
            throw error
        } catch {
            throw AviaryError(.system, "cannot decode the result of the transaction: \(error)")
        }
    }

    private func readOutcomes(_ body: ResultBody) throws -> [Outcome] {
        var reader = JuteReader(body.bytes)
        var outcomes: [Outcome] = []
        outcomes.reserveCapacity(operations.count)
        var failure: AviaryError?
        for operation in operations {
            let header = try MultiHeader(from: &reader)
            switch header.operation {
            case .create, .create2:
                let path = try reader.string().withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
                // ZooKeeper 3.8 omits the Stat, even if the request asked for it.
                let stat = header.operation == .create ? Stat() : try Stat(from: &reader)
                outcomes.append(.created(path: path, stat: NodeStat(stat)))
            case .setData: outcomes.append(.set(NodeStat(try Stat(from: &reader))))
            case .delete: outcomes.append(.deleted)
            case .check: outcomes.append(.checked)
            default:
                let error = ErrorCode(rawValue: try reader.int32())
                // In a failed multi, operations before the failed one report OK, and those after it report that they
                // were not attempted. The first error is therefore the real cause.
                if error != .ok && failure == nil {
                    failure = AviaryError(error, path: operation.path, mode: operation.mode)
                }
            }
        }
        if let failure { throw failure }
        return outcomes
    }
}
