internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The right to write an archive folder. A copy of a data directory has the same folder as its original, so a process must show
/// that no other one is using the folder, and that its log continues the archived one. The article *0023* has the reasoning.
struct ArchiveClaim {
    private let archive: LogArchive
    private let fileSystem: any FileSystem
    private let logDirectory: FilePath
    private var isHeld = false
    /// Nil also if the file system has no locks. Of two processes, the one that appends second is then refused.
    private var lock: (any DirectoryLock)?
    /// The folder's names when the log was found not to continue it. The comparison is repeated only after they have changed.
    private var refusedNames: [String]?

    init(_ archive: LogArchive, logDirectory: FilePath, fileSystem: any FileSystem) {
        self.archive = archive
        self.logDirectory = logDirectory
        self.fileSystem = fileSystem
    }

    /// Does nothing if the claim is held.
    ///
    /// - Parameter log: returns the segments in use, oldest first.
    mutating func take(log: () -> [LiveSegment], onRead: @escaping @Sendable () -> Void) throws {
        if try isHeld && fileSystem.exists(archive.folder) { return }
        release()
        try fileSystem.createDirectories(archive.folder)
        if try fileSystem.list(archive.folder) == refusedNames { throw ArchiveRefusal.otherHistory(archive.folder) }
        do throws(DirectoryLockError) {
            lock = try fileSystem.lockDirectory(archive.folder)
        } catch {
            if case .inUse = error { throw ArchiveRefusal.inUse(archive.folder) }
        }
        defer { if !isHeld { release() } }
        guard let abandoned = try abandonedSegments(log(), onRead: onRead) else {
            refusedNames = try fileSystem.list(archive.folder)
            throw ArchiveRefusal.otherHistory(archive.folder)
        }
        try archive.setAside(abandoned.map(archive.path))
        refusedNames = nil
        isHeld = true
    }

    mutating func release() {
        lock.take()?.release()
        isHeld = false
    }

    /// Finds the newest segment on which the archive and the log agree. Each group depends on all earlier ones, so the older
    /// segments need no comparison.
    ///
    /// A recovery that gives up groups continues in a new segment, whereas a copy writes other groups in their place.
    ///
    /// - Returns: the later archived segments, which a recovery of this log has given up; nil if the log does not continue the archive.
    private func abandonedSegments(_ log: [LiveSegment], onRead: @escaping @Sendable () -> Void) throws -> [UInt64]? {
        var cut: [UInt64] = []
        var lost: [UInt64] = []
        var lastLostGroup: UInt64 = 0
        for ordinal in try archive.ordinals().reversed() where ordinal >= log.first?.ordinal ?? 0 {
            guard let archived = try archive.outline(of: ordinal, onRead: onRead) else { continue }
            if let segment = log.first(where: { $0.ordinal == ordinal }),
                case let own = try SegmentOutline(segment, onRead: onRead), !own.contradicts(archived)
            {
                if own.end < archived.end { lastLostGroup = max(lastLostGroup, archived.lastGroup) }
                // Only a log that knows of the lost groups skips their numbers.
                let next = log.first { $0.ordinal > ordinal }
                return lastLostGroup == 0 || next?.firstGroup ?? 0 > lastLostGroup ? cut + lost : nil
            }
            if generation(ofCut: ordinal) == archived.generation {
                cut.append(ordinal)
                continue
            }
            lost.append(ordinal)
            lastLostGroup = max(lastLostGroup, archived.lastGroup)
            // Spare an old copy the reading of the whole archive.
            if log.allSatisfy({ $0.firstGroup ?? 0 <= lastLostGroup }) { return nil }
        }
        return lost.isEmpty ? cut : nil
    }

    private func generation(ofCut ordinal: UInt64) -> Identifier128? {
        let file = try? fileSystem.open(logDirectory.appending(SegmentName.cut(ordinal).string), [])
        return file.flatMap { try? LogFiles.read((try? PackedSegment($0)) ?? $0, ordinal) }?.header.generation
    }
}

/// The reason why a process may not write an archive folder.
enum ArchiveRefusal: Error, Equatable, CustomStringConvertible {
    case inUse(FilePath)
    case otherHistory(FilePath)

    var description: String {
        switch self {
        case .inUse(let folder):
            "\(folder) is in use by another server with a copy of this data directory; stop the copy, or give it another "
                + "archive directory"
        case .otherHistory(let folder):
            "\(folder) holds writes that this server's log lacks, so one of two copies of the data directory wrote them; in "
                + "a copy, set another archive directory; to archive this history instead, move that folder out of the archive"
        }
    }
}
