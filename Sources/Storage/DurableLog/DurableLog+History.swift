package import CoreTypes
internal import PosixIO

/// The segments that only point-in-time recovery needs.
extension DurableLog {
    /// Recycles the segments of history that have no slot above `slot`.
    package func discardHistory(through slot: Slot) {
        shared.locked { shared.catalog.retire(through: slot) }
        shared.preparerWake.signal()
    }

    /// Lets the present history be packed in the background. Call this regularly, because it also resumes packing that has
    /// waited for space or for the archive.
    package func packHistory() {
        if shared.locked({ shared.catalog.allowPacking() }) { shared.packerWake.signal() }
    }

    /// Thread-safe.
    package var extent: LogExtent { shared.locked { LogExtent(shared) } }
}
