/// The data and Stat of a znode, as returned by a read.
public struct Znode: Hashable, Sendable {
    /// The data, or nil if it is null. ZooKeeper distinguishes null data from empty data.
    public var data: [UInt8]?
    /// The znode's metadata.
    public var stat: NodeStat
    let origin: DataOrigin

    package init(data: [UInt8]?, stat: NodeStat, path: String) {
        origin = DataOrigin(path)
        self.data = data
        self.stat = stat
    }
}

/// The metadata of a znode, equivalent to ZooKeeper's Stat.
public struct NodeStat: Hashable, Sendable {
    /// The zxid of the znode's creation (`czxid`).
    public var createdZxid: Int64
    /// The zxid of the last change to the data (`mzxid`).
    public var modifiedZxid: Int64
    /// The zxid of the last creation or deletion of a child (`pzxid`).
    public var childrenZxid: Int64
    /// The creation time by the leader's clock, in milliseconds since 1970 (`ctime`).
    public var createdMilliseconds: Int64
    /// The time of the last change to the data by the leader's clock, in milliseconds since 1970 (`mtime`).
    public var modifiedMilliseconds: Int64
    /// The number of changes to the data.
    public var version: Int32
    /// The number of creations and deletions of children (`cversion`).
    public var childrenVersion: Int32
    /// The number of changes to the ACL (`aversion`).
    public var aclVersion: Int32
    /// The ID of the session that owns the znode, or 0 if the znode is not ephemeral.
    public var ephemeralOwner: Int64
    /// The size of the data, in bytes (`dataLength`).
    public var dataByteCount: Int
    /// The number of children (`numChildren`).
    public var childCount: Int
}

/// The lifetime of a znode, and whether its name gets a sequence number. Equivalent to ZooKeeper's create mode.
public enum NodeMode: Hashable, Sendable {
    /// The znode exists until it is deleted.
    case persistent
    /// A persistent znode whose name ends in a ten-digit sequence number, which increases with each child created under
    /// the parent.
    case persistentSequential
    /// The znode is deleted when its session ends. It cannot have children.
    case ephemeral
    /// An ephemeral znode whose name ends in a sequence number.
    case ephemeralSequential
    /// The znode is deleted some time after its last child is deleted.
    case container
    /// A TTL znode. It is deleted some time after it has had no writes and no children for the given time. Time
    /// during which no leader runs does not count. The maximum TTL is 1,099,511,627,775 ms.
    case ttl(milliseconds: Int64)
    /// A TTL znode whose name ends in a sequence number.
    case ttlSequential(milliseconds: Int64)
}
