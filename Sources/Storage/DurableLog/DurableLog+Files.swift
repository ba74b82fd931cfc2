package import CoreTypes
package import PosixIO
package import SystemPackage

/// Operations on the files of a log that is not open.
extension DurableLog {
    /// Returns the cluster ID and incarnation from the header of a directory's oldest segment, or nil if the directory
    /// has no segments.
    package static func owner(
        fileSystem: any FileSystem, directory: FilePath
    ) throws(LogError) -> LogIdentity? {
        let names = try LogError.mapping { () throws(FileError) in try fileSystem.list(directory) }
        guard let ordinal = SegmentName.ordinals(in: names).first else { return nil }
        let file = try LogError.mapping { () throws(FileError) in try SegmentFile(ordinal, in: directory, fileSystem) }
        return try LogFiles.read(file, ordinal).header.identity
    }

    /// Returns the newest membership in the log, reading only as many segments as necessary. Returns nil if the log has
    /// none, or if a record that may hold a newer one is corrupt. Of a log with missing or truncated
    /// segments, on which no server starts, it returns the newest membership that is left.
    package static func newestMembership(
        fileSystem: any FileSystem, directory: FilePath
    ) throws(LogError) -> [UInt8]? {
        for segment in try LogFiles(fileSystem, directory, isSyncing: false, tolerance: .salvaging).segments.reversed()
        {
            let scan = try SegmentScan.of(segment.file, segment.header, mayBeUnused: true)
            for change in scan.groups.reversed().flatMap({ $0.stateChanges.reversed() }) {
                switch change {
                case .membership(let bytes): return bytes
                case .state(let state): return state.membership
                case .damaged: return nil
                case .base: continue
                }
            }
        }
        return nil
    }

    /// Syncs all segments. A killed server may have left records that are readable but not durable, and a checkpoint
    /// must never be ahead of the durable log.
    package static func sync(fileSystem: any FileSystem, directory: FilePath) throws(LogError) {
        _ = try LogFiles(fileSystem, directory, isSyncing: true, tolerance: .salvaging)
    }

    /// Each segment stores its header twice. Rewrites every corrupt copy from the intact one. Also restores the size of
    /// a segment that lost only unused space. The repairs are durable on return.
    ///
    /// - Returns: the number of copies rewritten.
    package static func restoreHeaders(fileSystem: any FileSystem, directory: FilePath) throws(LogError) -> Int {
        var count = 0
        for segment in try LogFiles(fileSystem, directory, isSyncing: false, tolerance: .salvaging).segments {
            let end = Layout.groupsEnd(segmentByteCount: segment.header.segmentByteCount)
            guard let offset = segment.wrongSize?.part == .unusedSpace ? end : segment.damagedHeader?.offset else {
                continue
            }
            count += 1
            try LogError.mapping { () throws(FileError) in
                let block = AlignedBuffer(byteCount: Layout.blockByteCount)
                segment.header.encode(into: block)
                let file = try fileSystem.open(segment.path, .write)
                // Write the missing blocks, because the writer relies on their being allocated.
                let zeros = AlignedBuffer(byteCount: 1 << 20)
                for start in stride(from: try file.byteCount(), to: end, by: zeros.byteCount) {
                    try file.write(zeros.bytes(0..<min(zeros.byteCount, Int(end - start))), at: start)
                }
                try file.write(block.bytes(0..<Layout.blockByteCount), at: offset)
                try file.syncAll()
            }
        }
        return count
    }

    /// Continues a corrupt log in a new segment, whose first group restates the promise, the membership and the base.
    /// All earlier segments are then obsolete. Durable on return.
    ///
    /// - Parameter checkpoint: the store's slot, which must cover every slot of the log.
    /// - Returns: the new segment.
    package static func startSegment(
        fileSystem: any FileSystem, directory: FilePath, dataDirectory: FilePath? = nil,
        options: LogOptions = LogOptions(), after checkpoint: Slot
    ) throws(LogError) -> FilePath {
        try LogOpening(
            fileSystem: fileSystem, directory: directory, dataDirectory: dataDirectory, options: options,
            firstSlotNeeded: checkpoint.next,
            onProgress: {}
        ).startSegment()
    }

    /// Removes the log's segments, and no other files in the directory. Durable on return.
    ///
    /// Removes the newest first and syncs each removal before the next, so that a crash leaves a prefix of the log. A
    /// log without its beginning would look corrupt.
    package static func removeSegments(fileSystem: any FileSystem, directory: FilePath) throws(FileError) {
        for name in try fileSystem.list(directory).reversed() {
            guard SegmentName(name)?.segmentOrdinal != nil else { continue }
            try fileSystem.remove(directory.appending(name))
            try fileSystem.syncDirectory(directory)
        }
    }
}
