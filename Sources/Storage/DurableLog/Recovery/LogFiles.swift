internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// Which faults of whole segment files a reader accepts.
package enum SegmentTolerance: Sendable {
    /// Every file must be complete, as a writer needs it.
    case strict
    /// A file may lack unused space at its end.
    case lossless
    /// Like `lossless`, but the log starts after the last segment that is missing or unusable.
    case skippingFront
    /// Every group that still exists is read. The others count as corrupt.
    case salvaging
}

/// The files of a log and their segment headers. Validates the headers, but not the groups.
struct LogFiles {
    struct Segment {
        var header: SegmentHeader
        var path: FilePath
        var file: any File
        /// The corrupt copy of the header, if the other copy is intact.
        var damagedHeader: LogDamage?
        /// Set if the size of the file differs from the size in its header.
        var wrongSize: LogDamage?
        var packedByteCount: Int?
        /// That of a packed segment, which is in the same chunk as the header.
        fileprivate var packedFirstGroup: ScannedGroup?

        func firstGroup() throws(LogError) -> ScannedGroup? {
            if packedByteCount != nil { packedFirstGroup } else { try SegmentScan.firstGroup(of: file, header) }
        }
    }

    /// Ascending by ordinal, and without gaps unless the reader salvages.
    private(set) var segments: [Segment] = []
    private(set) var spares: [FilePath] = []
    /// Files that a preparation or a packing left unfinished.
    private(set) var unfinished: [FilePath] = []
    /// The faults of whole files that were tolerated, in ascending order. A run of missing segments has one entry.
    private(set) var faults: [(ordinal: UInt64, damage: LogDamage)] = []
    let tolerance: SegmentTolerance
    let positionFiles: PositionFiles
    /// The copies of the durable position. They are read first, so that they are not ahead of a log that is being written.
    let positions: [DurablePosition?]
    private var openFiles: [SegmentFile] = []

    /// Lists a directory and reads all segment headers.
    ///
    /// With `isSyncing`, syncs the directory before listing it and each segment before reading it. Recovery then never
    /// relies on names or data that a killed process left only in the kernel's cache. `LastGroups` handles pages whose
    /// sync failed earlier.
    ///
    /// - Parameters:
    ///   - dataDirectory: see `PositionFiles`.
    ///   - archive: a directory of archived segments. Those that directly precede the log's own are included.
    init(
        _ fileSystem: any FileSystem, _ directory: FilePath, dataDirectory: FilePath? = nil, isSyncing: Bool,
        archive: FilePath? = nil, tolerance: SegmentTolerance = .lossless
    ) throws(LogError) {
        self.tolerance = tolerance
        positionFiles = PositionFiles(fileSystem, directory: directory, dataDirectory: dataDirectory)
        positions = try LogError.mapping(positionFiles.read)
        let names = try LogError.mapping { () throws(FileError) in
            if isSyncing { try fileSystem.syncDirectory(directory) }
            return try fileSystem.list(directory)
        }
        if let archive {
            for ordinal in try Self.archived(fileSystem, archive, before: names) {
                try add(fileSystem, directory, ordinal, false, archive: archive)
            }
        }
        for ordinal in SegmentName.ordinals(in: names) { try add(fileSystem, directory, ordinal, isSyncing) }
        let listed = Set(names)
        for name in names {
            let path = directory.appending(name)
            switch SegmentName(name) {
            case .packed(let ordinal) where listed.contains(SegmentName.log(ordinal).string): unfinished.append(path)
            case .spare: spares.append(path)
            case .new: unfinished.append(path)
            case .log, .packed, .cut, nil: continue
            }
        }
    }

    /// Returns the log's identity, after checking that all segments agree with each other and with `expected`.
    func owner(expected: LogIdentity?) throws(LogError) -> LogIdentity? {
        var owner = expected
        for segment in segments {
            let found = segment.header.identity
            if let owner, owner != found {
                throw .identityMismatch(path: segment.path, expected: owner, found: found)
            }
            owner = found
        }
        return owner
    }

    /// The identity of a log that must exist.
    func requiredOwner(in directory: FilePath) throws(LogError) -> LogIdentity {
        guard let owner = try owner(expected: nil) else {
            throw faults.first.map { .damaged($0.damage) } ?? .missing(directory: directory)
        }
        return owner
    }

    /// Returns the consecutive archived segments that directly precede the log's first segment, in ascending order.
    private static func archived(
        _ fileSystem: any FileSystem, _ archive: FilePath, before names: [String]
    ) throws(LogError) -> [UInt64] {
        let kept = SegmentName.ordinals(
            in: try LogError.mapping { () throws(FileError) in try fileSystem.list(archive) })
        var found: [UInt64] = []
        var next = SegmentName.ordinals(in: names).first ?? (kept.last ?? 0) + 1
        for ordinal in kept.reversed() where ordinal < next {
            guard ordinal == next - 1 else { break }
            found.append(ordinal)
            next = ordinal
        }
        return found.reversed()
    }

    private mutating func add(
        _ fileSystem: any FileSystem, _ directory: FilePath, _ ordinal: UInt64, _ isSyncing: Bool,
        archive: FilePath? = nil
    ) throws(LogError) {
        if let last = segments.last?.header.ordinal, case let next = max(last, faults.last?.ordinal ?? 0) + 1,
            ordinal != next
        {
            let missing = directory.appending(SegmentName.log(next).string)
            try tolerate(LogDamage(path: missing, offset: 0, part: .missingSegment, wasDurable: false), next)
        }
        let file = try LogError.mapping { () throws(FileError) -> any File in
            let file = try SegmentFile(ordinal, in: archive ?? directory, fileSystem)
            if isSyncing { try fileSystem.open(file.path, .write).syncAll() }
            openFiles.append(file)
            if openFiles.count > SegmentFile.openCountMax { openFiles.removeFirst().close() }
            return archive != nil ? try ArchivedSegment(file) : file
        }
        let segment: Segment
        do throws(LogError) {
            segment = try Self.read(file, ordinal)
        } catch {
            guard case .damaged(let damage) = error else { throw error }
            return try tolerate(damage, ordinal)
        }
        segments.append(segment)
        if let damage = segment.wrongSize { try tolerate(damage, ordinal) }
    }

    private mutating func tolerate(_ damage: LogDamage, _ ordinal: UInt64) throws(LogError) {
        switch (tolerance, damage.part) {
        case (.salvaging, _), (.lossless, .unusedSpace), (.skippingFront, .unusedSpace):
            faults.append((ordinal, damage))
        case (.skippingFront, _): (segments, faults) = ([], [])
        case (_, .missingSegment): throw .missingSegment(path: damage.path)
        default: throw .damaged(damage)
        }
    }

    /// Reads both copies of a segment header. One intact copy is enough.
    static func read(_ file: any File, _ ordinal: UInt64) throws(LogError) -> Segment {
        if let file = file as? SegmentFile, file.isPacked { return try read(packed: file, ordinal) }
        let path = file.path
        let byteCount = try LogError.mapping { () throws(FileError) in try file.byteCount() }
        var found: SegmentHeader?
        var damaged: LogDamage?
        for offset in headerOffsets(byteCount) {
            if let header = try header(file, path, ordinal, byteCount, at: offset) {
                found = found ?? header
            } else {
                damaged = LogDamage(path: path, offset: offset, part: .oneSegmentHeader, wasDurable: true)
            }
        }
        guard let header = found else {
            throw .damaged(LogDamage(path: path, offset: 0, part: .segmentHeader, wasDurable: true))
        }
        guard header.segmentByteCount == byteCount else {
            var scan = SegmentScan(file, header)
            let isHarmless = try LogError.mapping { () throws(FileError) in try scan.endsBefore(truncationAt: byteCount)
            }
            let damage = LogDamage(
                path: path, offset: byteCount, part: isHarmless ? .unusedSpace : .fileSize, wasDurable: !isHarmless)
            return Segment(header: header, path: path, file: file, wrongSize: damage)
        }
        return Segment(header: header, path: path, file: file, damagedHeader: damaged)
    }

    /// Reads the second copy only if necessary. Neither can be repaired, and a scan reports the groups of a corrupt chunk.
    private static func read(packed file: SegmentFile, _ ordinal: UInt64) throws(LogError) -> Segment {
        let packed = try file.openPacked()
        let byteCount = packed.byteCount()
        for offset in headerOffsets(byteCount) {
            guard let header = try header(packed, file.path, ordinal, byteCount, at: offset),
                header.segmentByteCount == byteCount
            else { continue }
            return Segment(
                header: header, path: file.path, file: file,
                packedByteCount: try LogError.mapping(packed.storedByteCount),
                packedFirstGroup: try SegmentScan.firstGroup(of: packed, header))
        }
        throw .damaged(LogDamage(path: file.path, offset: 0, part: .segmentHeader, wasDurable: true))
    }

    private static func headerOffsets(_ byteCount: UInt64) -> [UInt64] {
        [0, Layout.groupsEnd(segmentByteCount: max(byteCount, UInt64(Layout.blockByteCount)))]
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
