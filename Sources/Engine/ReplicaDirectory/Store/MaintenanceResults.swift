package import CoreTypes
internal import DurableLog
internal import ZnodeTree

/// A snapshot that is durable and was read back.
package struct SnapshotReport: Sendable {
    package var path: String
    package var slot: Slot
    package var zxid: Zxid
    package var byteCount: UInt64
    package var milliseconds: UInt64

    package init(path: String, slot: Slot, zxid: Zxid, byteCount: UInt64, milliseconds: UInt64) {
        self.path = path
        self.slot = slot
        self.zxid = zxid
        self.byteCount = byteCount
        self.milliseconds = milliseconds
    }
}

/// A store built from a peer's snapshot, next to the current store.
package struct PreparedStore: Equatable, Sendable {
    package var slot: Slot
    package var zxid: Zxid

    package init(slot: Slot, zxid: Zxid) {
        self.slot = slot
        self.zxid = zxid
    }
}

/// The reason why a checkpoint or snapshot could not be written. The previous one remains intact.
package struct MaintenanceFailure: Error, Sendable {
    package var message: String
    /// A retry may succeed once the disk has free space.
    package var isOutOfSpace: Bool
    /// The store is corrupt or takes no more writes, so a retry cannot succeed.
    package var isPermanent = false
    /// Set if a snapshot failed only because no checkpoint could be written: the slot that it was to include.
    package var uncheckpointedSlot: Slot?

    package static let cancelled = MaintenanceFailure("cancelled")

    package var isCancellation: Bool { message == Self.cancelled.message }
    package var isUnexplained: Bool { !isOutOfSpace && !isPermanent && !isCancellation }

    package init(_ message: String, isOutOfSpace: Bool = false) {
        self.message = message
        self.isOutOfSpace = isOutOfSpace
    }
}
