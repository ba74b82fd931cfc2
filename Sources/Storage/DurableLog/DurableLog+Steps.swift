/// Manual stepping, for a log that runs without its own threads.
extension DurableLog {
    /// Writes one group, as the writer thread would.
    ///
    /// - Parameter skippedCount: lets the group overtake this many of those that `stepIssue` has put in flight.
    /// - Returns: whether a group was written.
    @discardableResult
    package func stepWriter(skipping skippedCount: Int = 0) -> Bool {
        let outcome = preparingSegments { writer.writeGroup(skipping: skippedCount) }
        if outcome == .wrote { shared.onProgress() }
        return outcome == .wrote
    }

    /// Puts the next group in flight, if the rules for overlapping allow that. `stepWriter` writes it.
    @discardableResult
    package func stepIssue() -> Bool { failure == nil && writer.locked(writer.issueGroup) == .wrote }

    /// Does one step of background work for a log that runs without its own threads: archives a full segment,
    /// prepares an empty segment for future writes, or packs a segment of history.
    ///
    /// - Returns: whether more work may remain.
    @discardableResult
    package func stepPreparer() -> Bool { archiver?.step() == true || preparer.step() == .worked || packer.step() }

    /// Syncs the durable position, as its thread does.
    package func stepPosition() { shared.recorder?.sync() }

    /// Brings the archive up to date, as the archiver thread does once per interval.
    package func stepArchiver() { archiver?.synchronize() }

    /// Writes a mark, as the writer thread does when idle or, with `isCleanStop`, as `close` does.
    @discardableResult
    package func stepMark(isCleanStop: Bool = false) -> Bool {
        if isCleanStop { return preparingSegments { writer.writeMark(isCleanStop: true) } == .wrote }
        return writer.locked { writer.needsMark && writer.writeMark(isCleanStop: false) == .wrote }
    }
}
