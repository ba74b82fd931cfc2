/// A znode as a read found it.
public struct Znode: Hashable, Sendable {
    /// Its data; nil where null was set, which ZooKeeper keeps apart from empty.
    public var data: [UInt8]?
    /// What else is known of it.
    public var stat: NodeStat

    package init(data: [UInt8]?, stat: NodeStat) {
        self.data = data
        self.stat = stat
    }
}

/// What is known of a znode besides its data: ZooKeeper's Stat, field by field.
public struct NodeStat: Hashable, Sendable {
    /// The zxid that made it.
    public var createdZxid: Int64
    /// The zxid that last set its data.
    public var modifiedZxid: Int64
    /// The zxid that last made or deleted a child.
    public var childrenZxid: Int64
    /// When it was made, in milliseconds since 1970, by the clock of the leader of that time.
    public var createdMilliseconds: Int64
    /// When its data was last set, by the same clock.
    public var modifiedMilliseconds: Int64
    /// How often its data was set.
    public var version: Int32
    /// How often children were made or deleted.
    public var childrenVersion: Int32
    /// How often its access rules were set.
    public var accessVersion: Int32
    /// The session whose end deletes it; 0 if none.
    public var ephemeralOwner: Int64
    /// Bytes of its data.
    public var dataByteCount: Int
    /// Children it has.
    public var childCount: Int
}

/// How a znode lives and dies, and whether its name gets a number.
public enum NodeMode: Hashable, Sendable {
    /// It stays until it is deleted.
    case persistent
    /// It stays until it is deleted, and its name ends in a number of ten digits that grows with each child made.
    case persistentSequential
    /// It goes when its session ends. It has no children.
    case ephemeral
    /// It goes when its session ends, and its name ends in a number.
    case ephemeralSequential
    /// It is deleted some time after its last child was.
    case container
    /// It is deleted some time after nobody wrote it, or had children under it, for as long as given (milliseconds, at
    /// most 1 099 511 627 775).
    case timeToLive(milliseconds: Int64)
    /// The same, and its name ends in a number.
    case timeToLiveSequential(milliseconds: Int64)
}
