internal import PosixIO
package import SystemPackage

extension DurableLog {
    /// Returns a segment that was moved, deleted or replaced while the writer used it. Writes to such a file still succeed.
    ///
    /// - Parameter ordinal: the first segment to check. It advances to the active one, so that a rotation hides nothing.
    package func lostSegment(from ordinal: inout UInt64) -> FilePath? {
        let first = ordinal
        let written = shared.locked { shared.catalog.needed.filter { $0.ordinal >= first } }
        ordinal = written.last?.ordinal ?? first
        return written.first { segment in
            guard let file = (segment.file as? SegmentFile)?.openFile, shared.fileSystem.hasLost(file) else {
                return false
            }
            // A segment is renamed only after it has become history.
            return shared.locked { shared.catalog.needed.contains { $0 === segment } }
        }?.path
    }
}
