internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// Ensures that the last groups that recovery kept are really on disk.
///
/// **Invariant: recovery relies only on data that is on disk**, so the mark that follows may declare them durable.
/// Syncing the segment before reading it is not enough. After a failed sync, the kernel marks the pages as clean
/// whether or not they reached the disk, and later syncs ignore them, in this process and in the next.
///
/// It is enough to check the last group, those that were in flight with it, and the block after it. The last header shows that
/// every earlier group was synced successfully. Data after the last group was never acknowledged. The cache has no intact header
/// there, so the disk has none, and only the block in which the log continues matters.
///
/// `settle` rereads these blocks with direct I/O. Where the disk differs from the cache, it writes the cached block.
/// That never changes a block with acknowledged data, because such a block is identical on disk and is skipped. A block
/// that differs was never durable or is corrupt, so overwriting it loses nothing. A crash during this step leaves the
/// group torn or intact, just as the failed write did.
struct LastGroups: Sendable {
    let segment: SegmentHeader
    let path: FilePath
    /// The groups' byte range in their file.
    let bytes: Range<UInt64>

    /// Makes the disk match the data that recovery read. Trusts the page cache if the file system has no direct I/O.
    func settle(_ fileSystem: any FileSystem) throws(FileError) {
        let end = min(bytes.upperBound + UInt64(Layout.blockByteCount), segment.segmentByteCount)
        let piece = min(Int(end - bytes.lowerBound), SegmentWindow.usualByteCount)
        let known = SegmentWindow(try fileSystem.open(path, []), byteCount: end, pieceByteCount: piece)
        let onDisk: SegmentWindow
        do throws(FileError) {
            onDisk = SegmentWindow(try fileSystem.open(path, .direct), byteCount: end, pieceByteCount: piece)
            _ = try onDisk.load(bytes.lowerBound, Layout.blockByteCount)
        } catch {
            guard error.errno == .invalidArgument else { throw error }
            return
        }
        var file: (any File)?
        for offset in stride(from: bytes.lowerBound, to: end, by: Layout.blockByteCount) {
            guard try known.load(offset, Layout.blockByteCount), try onDisk.load(offset, Layout.blockByteCount),
                !known.isUnreadable(offset),
                onDisk.isUnreadable(offset)
                    || !known.bytes(offset, Layout.blockByteCount).equals(onDisk.bytes(offset, Layout.blockByteCount))
            else { continue }
            if file == nil { file = try fileSystem.open(path, .write) }
            try file?.write(known.bytes(offset, Layout.blockByteCount), at: offset)
        }
        try file?.sync()
    }
}
