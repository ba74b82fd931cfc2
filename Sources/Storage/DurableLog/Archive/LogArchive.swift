package import CoreTypes
package import PosixIO
package import SystemPackage

/// Copies of a log's segments, which preserve its complete history.
///
/// Many servers can share one archive. Each incarnation has its own subdirectory, because segment numbers restart with
/// each incarnation. A file gets its final name only when it is complete and durable. After that, only the copy of the
/// active segment changes: it receives further groups, or is replaced by a copy that contains all its groups.
package struct LogArchive: Sendable {
    package let folder: FilePath
    private let fileSystem: any FileSystem

    package init(_ place: FilePath, _ incarnation: Incarnation, fileSystem: any FileSystem) {
        folder = place.appending("\(incarnation.value)")
        self.fileSystem = fileSystem
    }

    /// Copies an immutable file into the archive, unless an identical copy exists. Durable on return.
    ///
    /// An archived file with the same name but different contents is renamed and kept. It belongs to a history that was
    /// undone: either an old copy of the data directory was put back, or corruption made the log continue in a segment
    /// that had been full.
    ///
    /// - Parameter shouldContinue: polled often; returning false cancels the copy.
    /// - Returns: false if the copy was cancelled.
    package func keep(_ source: FilePath, while shouldContinue: () -> Bool = { true }) throws(FileError) -> Bool {
        guard let name = source.lastComponent?.string else { return true }
        return try keep(ArchiveSource(file: try fileSystem.open(source, [])), as: name, while: shouldContinue)
    }

    /// Copies a segment, with zeros in place of its groups from `end` on.
    ///
    /// - Parameter copiedEnd: the `end` of this process's last copy of the segment. Only later groups are then written.
    func keep(_ segment: LiveSegment, from copiedEnd: UInt64?, to end: UInt64, while shouldContinue: () -> Bool)
        throws(FileError) -> Bool
    {
        // The segment may itself have come from an archive, with a marker.
        let source = ArchiveSource(
            file: try ArchivedSegment(segment.file, usesMarker: false), unused: end..<segment.groupsEnd)
        let target = path(of: segment.ordinal)
        let marker = end < segment.groupsEnd ? end : nil
        if let copiedEnd, copiedEnd <= end, let copy = try? fileSystem.open(target, .write),
            ArchivedSegment.end(of: copy) == copiedEnd, try copy.byteCount() == segment.header.segmentByteCount
        {
            if copiedEnd == end { return true }
            guard try source.copy(copiedEnd..<end, to: copy, while: shouldContinue) else { return false }
            try ArchivedSegment.mark(copy, end: marker)
            return true
        }
        guard try keep(source, as: SegmentName.log(segment.ordinal).string, while: shouldContinue) else { return false }
        // A file system that cannot change a file in place gets a whole copy each time.
        if let marker { try? ArchivedSegment.mark(fileSystem.open(target, .write), end: marker) }
        return true
    }

    /// Removes the end marker of a complete copy, because releases up to 0.4 would set a marked file aside.
    func unmark(_ ordinal: UInt64) { try? ArchivedSegment.mark(fileSystem.open(path(of: ordinal), .write), end: nil) }

    /// Whether an earlier process has archived all of a segment. It then went on to the successor, whose first group
    /// depends on every group before it.
    func hasAll(of segment: LiveSegment, successor: LiveSegment) -> Bool {
        func firstGroup(_ file: (any File)?) -> [UInt8]? {
            try? file?.read(byteCountMax: Layout.blockByteCount, at: Layout.firstGroupOffset)
        }
        guard let copy = try? fileSystem.open(path(of: segment.ordinal), []), ArchivedSegment.end(of: copy) == nil,
            (try? copy.byteCount()) == segment.header.segmentByteCount, let own = firstGroup(successor.file)
        else { return false }
        return own == firstGroup(try? fileSystem.open(path(of: successor.ordinal), []))
    }

    private func keep(_ source: ArchiveSource, as name: String, while shouldContinue: () -> Bool) throws(FileError)
        -> Bool
    {
        let target = folder.appending(name)
        if try fileSystem.exists(target) {
            var relation: ArchiveSource.Relation? = .different
            if let copy = try? fileSystem.open(target, []) {
                let isSegment = source.unused != nil
                relation = try source.relation(of: isSegment ? ArchivedSegment(copy) : copy, while: shouldContinue)
                // The remains of an interrupted append may follow a marker.
                if relation == .same, isSegment, ArchivedSegment.end(of: copy) != nil { relation = .earlier }
            }
            switch relation {
            case nil: return false
            case .same?: return true
            case .earlier?: break
            case .different?:
                // The files differ. If the caller has cancelled the copy meanwhile, the cause may be that the source
                // segment was recycled and overwritten, so leave the archived file alone.
                guard shouldContinue() else { return false }
                try fileSystem.rename(target, to: try formerName(name))
            }
        }
        try fileSystem.createDirectories(folder)
        let unfinished = folder.appending(name + ".unfinished")
        if try fileSystem.exists(unfinished) { try fileSystem.remove(unfinished) }
        do throws(FileError) {
            let copy = try fileSystem.open(unfinished, [.write, .create])
            guard try source.copy(to: copy, while: shouldContinue) else {
                try fileSystem.remove(unfinished)
                return false
            }
            try fileSystem.rename(unfinished, to: target)
        } catch {
            // Free the space of the partial copy.
            try? fileSystem.remove(unfinished)
            throw error
        }
        try fileSystem.syncDirectory(folder)
        return true
    }

    /// Renames archived files that belong to a history that was undone, so that no restore uses them. Durable on return.
    package func setAside(_ files: [FilePath]) throws(FileError) {
        for file in files { try fileSystem.rename(file, to: try formerName(file.lastComponent?.string ?? "")) }
        if !files.isEmpty { try fileSystem.syncDirectory(folder) }
    }

    /// Returns an unused name for an archived file that must make way for a different file of the same name.
    private func formerName(_ name: String) throws(FileError) -> FilePath {
        var (path, number) = (folder.appending(name + ".former"), 2)
        while try fileSystem.exists(path) {
            path = folder.appending(name + ".former-\(number)")
            number += 1
        }
        return path
    }

    // MARK: Archived segments

    /// Returns the slot after which the archived segments lead up to `active` without a gap.
    func logStart(before active: LiveSegment) throws(LogError) -> Slot {
        var first = active.ordinal
        for ordinal in try ordinals().reversed() where ordinal + 1 == first { first = ordinal }
        for ordinal in first..<active.ordinal {
            if let slot = try highestSlot(before: ordinal) { return slot }
        }
        return active.highestSlotBefore
    }

    /// Returns the segments that have no slot above `slot`, oldest first. The newest segment is never among them.
    package func segments(through slot: Slot) throws(LogError) -> [FilePath] {
        let ordinals = try ordinals()
        var count = 0
        for (place, ordinal) in ordinals.enumerated().dropFirst() {
            guard let before = try highestSlot(before: ordinal) else { continue }
            if before > slot { break }
            count = place
        }
        return ordinals.prefix(count).map(path)
    }

    /// Returns the archived segments that follow the log's active one.
    func segments(after active: LiveSegment) throws(LogError) -> [FilePath] {
        try ordinals().filter { $0 > active.ordinal }.map(path)
    }

    private func path(of ordinal: UInt64) -> FilePath { folder.appending(SegmentName.log(ordinal).string) }

    private func ordinals() throws(LogError) -> [UInt64] {
        SegmentName.ordinals(in: try LogError.mapping { () throws(FileError) in try fileSystem.list(folder) })
    }

    /// An upper bound on the slots before a segment; nil if its beginning is corrupt.
    private func highestSlot(before ordinal: UInt64) throws(LogError) -> Slot? {
        let file = try LogError.mapping { () throws(FileError) in try fileSystem.open(path(of: ordinal), []) }
        guard let segment = try? LogFiles.read(file, ordinal) else { return nil }
        return try SegmentScan.firstGroup(of: file, segment.header)?.header.highestSlot
    }
}
