package import CoreTypes

/// Maintains the files of an archive that the log does not know, such as snapshots.
package protocol ArchiveSupplement: Sendable {
    /// Called on the archiver thread, before it changes the archive.
    ///
    /// - Throws: if the archive may belong to another server. The call is repeated.
    func claim(_ archive: LogArchive) throws

    /// Called on the archiver thread, each time after the log was copied.
    ///
    /// - Parameters:
    ///   - logStart: the archived log is known to be complete only after this slot, so a snapshot must cover it.
    ///   - snapshot: the slot of the replica's newest verified snapshot, or `none`.
    ///   - shouldContinue: must be polled often; false cancels the work.
    /// - Throws: if the archive cannot be restored. The call is repeated.
    func update(_ archive: LogArchive, logStart: Slot, snapshot: Slot, while shouldContinue: () -> Bool) throws
}
