package import CoreTypes
package import ZooKeeperWire

/// The fixed-size part of a znode: everything except its name, ACL and data. A trivial type of 88 bytes.
///
/// Counters wrap around like ZooKeeper's signed 32-bit counters.
package struct Znode: Equatable, Sendable {
    package var id: NodeID
    /// The zxid of the command that created the znode. `zero` for the initial znodes of a new tree.
    package var czxid: Zxid
    /// The zxid of the command that last set the data.
    package var mzxid: Zxid
    /// The zxid of the command that last created or deleted a child.
    package var pzxid: Zxid
    package var ctime: WallClockTime
    package var mtime: WallClockTime
    package var owner: ZnodeOwner
    /// The wrapping sum of `hash64(name)` over the children. A listing uses it to detect a missing row.
    package var childNamesDigest: UInt64 = 0
    /// How often the data was set.
    package var version: Int32 = 0
    /// How many children were ever created: ZooKeeper's *stored* cversion, and the next sequence suffix.
    package var createCount: Int32 = 0
    /// How often the ACL was set.
    package var aversion: Int32 = 0
    package var childCount: UInt32 = 0
    /// The size of the data, or -1 for null, which is distinct from empty data.
    package var dataByteCount: Int32

    /// A newly created znode.
    package init(
        id: NodeID, zxid: Zxid, time: WallClockTime, owner: ZnodeOwner = .none, dataByteCount: Int32
    ) {
        self.id = id
        czxid = zxid
        mzxid = zxid
        pzxid = zxid
        ctime = time
        mtime = time
        self.owner = owner
        self.dataByteCount = dataByteCount
    }

    /// A placeholder for the caller to fill in.
    package static var empty: Znode { Znode(id: .none, zxid: .zero, time: .zero, dataByteCount: -1) }

    /// The metadata that clients see. On the wire, cversion counts both child creations and child deletions. Deletions
    /// equal creations minus current children, so cversion is 2 x `createCount` - `childCount`.
    @inline(__always)
    package var stat: Stat {
        var stat = Stat()
        stat.czxid = czxid.wireValue
        stat.mzxid = mzxid.wireValue
        stat.ctime = ctime.rawValue
        stat.mtime = mtime.rawValue
        stat.version = version
        stat.cversion = createCount &* 2 &- Int32(truncatingIfNeeded: childCount)
        stat.aversion = aversion
        stat.ephemeralOwner = owner.session.wireValue
        stat.dataLength = max(dataByteCount, 0)
        stat.numChildren = Int32(truncatingIfNeeded: childCount)
        stat.pzxid = pzxid.wireValue
        return stat
    }
}

/// The permanent ID of a znode. It is assigned at apply time from a replicated counter and is never reused.
///
/// A znode that is deleted and created again gets a new ID, so a key (parent ID, name) always refers to the same
/// parent.
package struct NodeID: OrderedValue {
    package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// No znode. This is the parent ID of the root.
    @inlinable
    package static var none: NodeID { NodeID(rawValue: 0) }

    /// The root of every tree.
    @inlinable
    package static var root: NodeID { NodeID(rawValue: 1) }
}
