internal import CoreTypes
internal import DirectoryTools
public import FoundationEssentials

/// A committed write in a ``StoreHistory``. The end of a session, which deletes its ephemeral znodes, is not one.
public struct PastTransaction: Hashable, Sendable {
    /// The zxid of the write.
    public let zxid: Int64
    /// The time of the write, by the leader's clock.
    public let time: Date
    /// The paths that it created. That of a sequential znode lacks its number.
    public let created: [String]
    /// The paths whose data or ACL it set.
    public let changed: [String]
    /// The paths that it deleted.
    public let deleted: [String]

    /// Nil for a command that changes no znode.
    init?(_ command: LoggedCommand, zxid: Zxid) {
        func paths(_ names: String...) -> [String] {
            command.operations.filter { names.contains($0.name) }.map { String(utf8: $0.path) }
        }
        self.zxid = zxid.wireValue
        time = Date(timeIntervalSince1970: Double(command.time.rawValue) / 1_000)
        created = paths("create")
        changed = paths("set", "set access")
        deleted = paths("delete")
        if created.isEmpty, changed.isEmpty, deleted.isEmpty { return nil }
    }
}
