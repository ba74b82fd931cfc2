package import CoreTypes
package import PosixIO
package import SystemPackage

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
        if shared.locked({ shared.catalog.allowPacking() }) { packer.wake() }
    }

    /// Returns why a segment could not be packed, once. Such a segment is not tried again.
    package func takePackingFailure() -> FileError? { shared.locked { shared.packingFailure.take() } }

    /// The names to remove with a file, in that order. A crash can leave a packed copy beside a segment, which would take its place.
    package static func withPackedCopy(_ path: FilePath) -> [FilePath] {
        guard case .log(let ordinal) = SegmentName(path.lastComponent?.string ?? "") else { return [path] }
        return [path.removingLastComponent().appending(SegmentName.packed(ordinal).string), path]
    }

    /// Thread-safe.
    package var extent: LogExtent { shared.locked { LogExtent(shared) } }
}
