internal import CoreTypes
internal import ZnodeTree

/// The facts of an installed snapshot from which the subsystems continue.
struct InstalledTree {
    let slot: Slot
    let zxid: Zxid
    let time: WallClockTime
    let commandVersion: UInt16
    /// The highest ID of a session that this replica has opened.
    let highestOwnSession: SessionID

    init(_ tree: borrowing ZnodeTree, own: ReplicaID) {
        slot = tree.appliedSlot
        zxid = tree.lastZxid
        time = tree.lastTime
        commandVersion = tree.commandVersion
        highestOwnSession = tree.highestSessions[own.rawValue]
    }
}
