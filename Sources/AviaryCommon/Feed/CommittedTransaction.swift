internal import ZooKeeperWire

/// The changes that one write made under the path of a ``ChangeFeed``.
public struct CommittedTransaction: Hashable, Sendable {
    /// The zxid of the write.
    public var zxid: Int64
    /// The time of the write by the leader's clock, in milliseconds since 1970. Nil for a progress report.
    public var milliseconds: Int64?
    /// The changes, in the order of their execution. Empty only for a progress report.
    public var changes: [ZnodeChange]
    let history: Int64

    /// Store this together with the effects of the changes, to resume after them.
    public var position: ChangePosition { ChangePosition(history: history, zxid: zxid) }
}

/// One change of one znode.
public struct ZnodeChange: Hashable, Sendable {
    /// The kind of change.
    public enum Kind: Hashable, Sendable {
        /// The znode was created.
        case created
        /// The znode was deleted by a client, with its session, or as an expired container or TTL znode.
        case deleted
        /// The znode's data was set.
        case dataChanged
        /// The znode's ACL was set.
        case accessChanged
    }

    /// The kind of change.
    public var kind: Kind
    /// The path of the znode, including any sequence number.
    public var path: String
    /// The new data, for `created` and `dataChanged`. Nil also stands for null data.
    public var data: [UInt8]?
    /// The Stat just after the change; nil for `deleted`.
    public var stat: NodeStat?
    /// The new ACL, for `created` and `accessChanged`, if it gives the reader the admin permission.
    public var access: [AccessRule]?

    init(_ record: ChangeRecord) {
        kind =
            switch record.kind {
            case .created: .created
            case .deleted: .deleted
            case .dataChanged: .dataChanged
            case .accessChanged: .accessChanged
            }
        path = record.path
        data = record.data
        stat = record.stat.map { NodeStat($0) }
        access = record.acl?.entries.map { AccessRule($0) }
    }
}
