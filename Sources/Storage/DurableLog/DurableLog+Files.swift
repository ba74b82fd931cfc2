package import PosixIO
package import SystemPackage

/// Operations on the files of a log that is not open.
extension DurableLog {
    /// Returns the cluster ID and incarnation from the header of a directory's oldest segment, or nil if the directory
    /// has no segments.
    package static func owner(
        fileSystem: any FileSystem, directory: FilePath
    ) throws(LogError) -> LogIdentity? {
        for name in try LogError.mapping({ () throws(FileError) in try fileSystem.list(directory) }) {
            guard case .log(let ordinal) = SegmentName(name) else { continue }
            let path = directory.appending(name)
            let file = try LogError.mapping { () throws(FileError) in try fileSystem.open(path, []) }
            let header = try LogFiles.read(file, path, ordinal).header
            return LogIdentity(clusterID: header.clusterID, incarnation: header.incarnation)
        }
        return nil
    }

    /// Returns the newest membership in the log, reading only as many segments as necessary. Returns nil if the log has
    /// none, or if a record that may hold a newer one is corrupt.
    package static func newestMembership(
        fileSystem: any FileSystem, directory: FilePath
    ) throws(LogError) -> [UInt8]? {
        for segment in try LogFiles(fileSystem, directory, isSyncing: false).segments.reversed() {
            var scan = SegmentScan(segment.file, segment.path, segment.header)
            do throws(FileError) { try scan.scan() } catch { throw .file(error) }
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

    /// Each segment stores its header twice. Rewrites every corrupt copy from the intact one. The repairs are durable
    /// on return.
    ///
    /// - Returns: the number of copies rewritten.
    package static func restoreHeaders(fileSystem: any FileSystem, directory: FilePath) throws(LogError) -> Int {
        var count = 0
        for segment in try LogFiles(fileSystem, directory, isSyncing: false).segments {
            guard let offset = segment.damagedHeaderOffset else { continue }
            count += 1
            try LogError.mapping { () throws(FileError) in
                let block = AlignedBuffer(byteCount: Layout.blockByteCount)
                segment.header.encode(into: block)
                let file = try fileSystem.open(segment.path, .write)
                try file.write(block.bytes(0..<Layout.blockByteCount), at: offset)
                try file.sync()
            }
        }
        return count
    }

    /// Removes the log's segments, and no other files in the directory. Durable on return.
    ///
    /// Removes the newest first and syncs each removal before the next, so that a crash leaves a prefix of the log. A
    /// log without its beginning would look corrupt.
    package static func removeSegments(fileSystem: any FileSystem, directory: FilePath) throws(FileError) {
        for name in try fileSystem.list(directory).reversed() {
            guard case .log = SegmentName(name) else { continue }
            try fileSystem.remove(directory.appending(name))
            try fileSystem.syncDirectory(directory)
        }
    }
}
