internal import CoreTypes
internal import ZooKeeperWire

/// Recognizes the commands with which sessions create and delete their own ephemeral znodes, as locks do.
struct EphemeralTraffic {
    private struct Key: Hashable {
        let session: SessionID
        /// Without the counter, for a sequential znode.
        let path: [UInt8]
        let isSequential: Bool
    }

    /// The znodes that were created and not deleted, in two generations that bound the memory.
    private var counts: (recent: [Key: Int], older: [Key: Int]) = ([:], [:])

    private static let keyCountMax = 100_000
    private static let counterByteCount = 10

    /// Call it for each command in log order.
    mutating func includes(_ command: LoggedCommand) -> Bool {
        guard command.result == nil || command.result?.error == .ok else { return false }
        let changes = command.operations.filter { !$0.name.hasPrefix("check") }
        return changes.count { note($0, of: command.session) } == changes.count
    }

    private mutating func note(_ operation: LoggedCommand.Operation, of session: SessionID) -> Bool {
        if let mode = operation.mode, mode.isEphemeral {
            if counts.recent.count >= Self.keyCountMax { counts = ([:], counts.recent) }
            counts.recent[Key(session: session, path: operation.path, isSequential: mode.isSequential), default: 0] += 1
            return true
        }
        guard operation.name == "delete" else { return false }
        let keys = [
            Key(session: session, path: operation.path, isSequential: false),
            Key(session: session, path: operation.path.dropLast(Self.counterByteCount), isSequential: true),
        ]
        return keys.contains { Self.take($0, from: &counts.recent) || Self.take($0, from: &counts.older) }
    }

    private static func take(_ key: Key, from counts: inout [Key: Int]) -> Bool {
        guard let count = counts[key] else { return false }
        counts[key] = count > 1 ? count - 1 : nil
        return true
    }
}
