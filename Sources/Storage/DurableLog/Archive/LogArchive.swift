package import CoreTypes
package import PosixIO
package import SystemPackage

/// Copies of a log's segments, which preserve its complete history.
///
/// Many servers can share one archive. Each incarnation has its own subdirectory, because segment numbers restart with
/// each incarnation. A file gets its final name only when it is complete and durable. After that, only the copy of the
/// active segment changes: it receives further groups, or is replaced by a copy that contains all its groups.
/// The writer must hold an `ArchiveClaim`.
package struct LogArchive: Sendable {
    package let folder: FilePath
    private let fileSystem: any FileSystem

    package init(_ place: FilePath, _ incarnation: Incarnation, fileSystem: any FileSystem) {
        folder = place.appending("\(incarnation.value)")
        self.fileSystem = fileSystem
    }

    /// Copies an immutable file into the archive, unless an identical copy exists. Durable on return.
    ///
    /// An archived file with the same name but different contents is renamed and kept.
    ///
    /// - Parameter shouldContinue: polled often; returning false cancels the copy.
    /// - Returns: false if the copy was cancelled.
    package func keep(_ source: FilePath, while shouldContinue: () -> Bool = { true }) throws(FileError) -> Bool {
        guard let name = source.lastComponent?.string else { return true }
        let file = ArchiveSource(file: try fileSystem.open(source, []))
        guard let relation = try relation(of: folder.appending(name), to: file, while: shouldContinue) else {
            return false
        }
        return try replace(name, relation, with: file, while: shouldContinue)
    }

    /// Copies a segment, with zeros in place of its groups from `end` on. Archived groups that the log has lost are kept.
    ///
    /// - Parameter copiedEnd: the `end` of this process's last copy of the segment. Only later groups are then written.
    /// - Throws: `ArchiveRefusal` if the archived segment belongs to another history.
    func keep(
        _ segment: LiveSegment, from copiedEnd: UInt64?, to end: UInt64,
        while shouldContinue: @escaping @Sendable () -> Bool
    ) throws -> Bool {
        // The segment may itself have come from an archive, with a marker.
        let source = ArchiveSource(
            file: try ArchivedSegment(segment.file, usesMarker: false), unused: end..<segment.groupsEnd,
            isPacked: (segment.file as? SegmentFile)?.isPacked == true)
        let target = path(of: segment.ordinal)
        let marker = end < segment.groupsEnd ? end : nil
        func append(to copy: any File, from start: UInt64) throws(FileError) -> Bool {
            guard try source.copy(start..<end, to: copy, while: shouldContinue) else { return false }
            try ArchivedSegment.mark(copy, end: marker)
            return true
        }
        if let copiedEnd, copiedEnd <= end, let copy = try? fileSystem.open(target, .write),
            ArchivedSegment.end(of: copy) == copiedEnd, try copy.byteCount() == segment.header.segmentByteCount
        {
            return try copiedEnd == end || append(to: copy, from: copiedEnd)
        }
        guard let relation = try relation(of: target, to: source, while: shouldContinue) else { return false }
        let onRead: @Sendable () -> Void = { _ = shouldContinue() }
        if relation == .different, let archived = try outline(of: segment.ordinal, onRead: onRead) {
            let own = try SegmentOutline(segment, onRead: onRead)
            guard !own.contradicts(archived), archived.end <= end else { throw ArchiveRefusal.otherHistory(folder) }
            if !own.covers(archived) {
                if marker == nil, own.end <= archived.end { return shouldContinue() }
                let copy = try fileSystem.open(target, .write)
                try ArchivedSegment.mark(copy, end: archived.end)
                return try append(to: copy, from: archived.end)
            }
        }
        guard try replace(SegmentName.log(segment.ordinal).string, relation, with: source, while: shouldContinue) else {
            return false
        }
        // A file system that cannot change a file in place gets a whole copy each time.
        if let marker { try? ArchivedSegment.mark(fileSystem.open(target, .write), end: marker) }
        return true
    }

    /// Removes the end marker, which only an incomplete copy has.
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

    /// A missing file counts as an earlier copy. Returns nil if cancelled.
    private func relation(of target: FilePath, to source: ArchiveSource, while shouldContinue: () -> Bool)
        throws(FileError)
        -> ArchiveSource.Relation?
    {
        guard try fileSystem.exists(target) else { return .earlier }
        guard let copy = try? fileSystem.open(target, []) else { return .different }
        let isSegment = source.unused != nil
        let relation = try source.relation(of: isSegment ? ArchivedSegment(copy) : copy, while: shouldContinue)
        // The remains of an interrupted append may follow a marker.
        return relation == .same && isSegment && ArchivedSegment.end(of: copy) != nil ? .earlier : relation
    }

    private func replace(
        _ name: String, _ relation: ArchiveSource.Relation, with source: ArchiveSource, while shouldContinue: () -> Bool
    ) throws(FileError) -> Bool {
        let target = folder.appending(name)
        if relation == .same { return true }
        if relation == .different {
            // If the caller has cancelled the copy meanwhile, the cause may be that the source segment was recycled and
            // overwritten, so leave the archived file alone.
            guard shouldContinue() else { return false }
            try fileSystem.rename(target, to: try formerName(name))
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

    /// Renames archived files whose writes a recovery has given up, so that no restore uses them. Durable on return.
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

    /// Nil if the archived segment has no intact group header.
    func outline(of ordinal: UInt64, onRead: @escaping @Sendable () -> Void) throws -> SegmentOutline? {
        try SegmentOutline(archived: fileSystem.open(path(of: ordinal), []), ordinal, onRead: onRead)
    }

    func path(of ordinal: UInt64) -> FilePath { folder.appending(SegmentName.log(ordinal).string) }

    func ordinals() throws(LogError) -> [UInt64] {
        let names = try LogError.mapping { () throws(FileError) in try fileSystem.list(folder) }
        return names.compactMap { if case .log(let ordinal) = SegmentName($0) { ordinal } else { nil } }.sorted()
    }

    /// An upper bound on the slots before a segment; nil if its beginning is corrupt.
    private func highestSlot(before ordinal: UInt64) throws(LogError) -> Slot? {
        let file = try LogError.mapping { () throws(FileError) in try fileSystem.open(path(of: ordinal), []) }
        guard let segment = try? LogFiles.read(file, ordinal) else { return nil }
        return try SegmentScan.firstGroup(of: file, segment.header)?.header.highestSlot
    }
}
