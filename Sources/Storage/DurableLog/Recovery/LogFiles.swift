internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The files of a log and their segment headers. Validates the headers, but not the groups.
struct LogFiles {
    struct Segment {
        var header: SegmentHeader
        var path: FilePath
        var file: any File
        /// The offset of a corrupt copy of the header, if the other copy is intact.
        var damagedHeaderOffset: UInt64?
    }

    /// Ascending by ordinal, without gaps.
    private(set) var segments: [Segment] = []
    private(set) var spares: [FilePath] = []
    /// Files that a preparation left unfinished.
    private(set) var unfinished: [FilePath] = []

    /// Lists a directory and reads all segment headers.
    ///
    /// With `isSyncing`, syncs the directory before listing it and each segment before reading it. Recovery then never
    /// relies on names or data that a killed process left only in the kernel's cache. `LastGroup` handles pages whose
    /// sync failed earlier.
    ///
    /// - Parameters:
    ///   - archive: a directory of archived segments. Those that directly precede the log's own are included.
    ///   - skipsDamagedFront: whether to start after the last segment that is missing or unusable.
    init(
        _ fileSystem: any FileSystem, _ directory: FilePath, isSyncing: Bool, archive: FilePath? = nil,
        skipsDamagedFront: Bool = false
    ) throws(LogError) {
        let names = try LogError.mapping { () throws(FileError) in
            if isSyncing { try fileSystem.syncDirectory(directory) }
            return try fileSystem.list(directory)
        }
        if let archive {
            for (path, ordinal) in try Self.archived(fileSystem, archive, before: names) {
                try add(fileSystem, directory, path, ordinal, false)
            }
        }
        for name in names {
            let path = directory.appending(name)
            switch SegmentName(name) {
            case .log(let ordinal):
                do throws(LogError) {
                    try add(fileSystem, directory, path, ordinal, isSyncing)
                } catch {
                    guard skipsDamagedFront else { throw error }
                    segments.removeAll()
                    if case .missingSegment = error { try add(fileSystem, directory, path, ordinal, isSyncing) }
                }
            case .spare: spares.append(path)
            case .new: unfinished.append(path)
            case .cut, nil: continue
            }
        }
    }

    /// Returns the consecutive archived segments that directly precede the log's first segment, in ascending order.
    private static func archived(
        _ fileSystem: any FileSystem, _ archive: FilePath, before names: [String]
    ) throws(LogError) -> [(FilePath, ordinal: UInt64)] {
        func ordinals(_ names: [String]) -> [UInt64] {
            names.compactMap { if case .log(let ordinal) = SegmentName($0) { ordinal } else { nil } }
        }
        let kept = ordinals(try LogError.mapping { () throws(FileError) in try fileSystem.list(archive) })
        var found: [(FilePath, ordinal: UInt64)] = []
        var next = ordinals(names).first ?? (kept.last ?? 0) + 1
        for ordinal in kept.reversed() where ordinal < next {
            guard ordinal == next - 1 else { break }
            found.append((archive.appending(SegmentName.log(ordinal).string), ordinal))
            next = ordinal
        }
        return found.reversed()
    }

    private mutating func add(
        _ fileSystem: any FileSystem, _ directory: FilePath, _ path: FilePath, _ ordinal: UInt64, _ isSyncing: Bool
    ) throws(LogError) {
        if let last = segments.last, ordinal != last.header.ordinal + 1 {
            let missing = SegmentName.log(last.header.ordinal + 1).string
            throw .missingSegment(path: directory.appending(missing))
        }
        let file = try LogError.mapping { () throws(FileError) in
            if isSyncing { try fileSystem.open(path, .write).syncAll() }
            return try fileSystem.open(path, [])
        }
        segments.append(try Self.read(file, path, ordinal))
    }

    /// Reads both copies of a segment header. One intact copy is enough.
    static func read(_ file: any File, _ path: FilePath, _ ordinal: UInt64) throws(LogError) -> Segment {
        let byteCount = try LogError.mapping { () throws(FileError) in try file.byteCount() }
        let copies = [0, Layout.groupsEnd(segmentByteCount: max(byteCount, UInt64(Layout.blockByteCount)))]
        var found: SegmentHeader?
        var damagedOffset: UInt64?
        for offset in copies {
            if let header = try header(file, path, ordinal, byteCount, at: offset) {
                found = found ?? header
            } else {
                damagedOffset = offset
            }
        }
        guard let header = found else {
            throw .damaged(LogDamage(path: path, offset: 0, part: .segmentHeader, wasDurable: true))
        }
        guard header.segmentByteCount == byteCount else {
            throw .damaged(LogDamage(path: path, offset: byteCount, part: .fileSize, wasDurable: true))
        }
        return Segment(header: header, path: path, file: file, damagedHeaderOffset: damagedOffset)
    }

    private static func header(
        _ file: any File, _ path: FilePath, _ ordinal: UInt64, _ byteCount: UInt64, at offset: UInt64
    ) throws(LogError) -> SegmentHeader? {
        let window = SegmentWindow(file, byteCount: byteCount, pieceByteCount: Layout.blockByteCount)
        let isLoaded = try LogError.mapping { () throws(FileError) in
            try window.load(offset, Layout.segmentHeaderByteCount)
        }
        guard isLoaded else { return nil }
        do throws(SegmentHeader.Flaw) {
            let header = try SegmentHeader(decoding: window.bytes(offset, Layout.segmentHeaderByteCount))
            guard header.ordinal == ordinal, header.segmentByteCount >= 65_536,
                header.segmentByteCount % UInt64(Layout.blockByteCount) == 0
            else { return nil }
            return header
        } catch {
            if case .newerVersion(let version) = error { throw .newerVersion(path: path, version: version) }
            return nil
        }
    }
}
