internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// Reads the archived copy of a segment that may still be growing. An append in progress, or one that a crash interrupted,
/// reads as zeros, and so does the copy's *end marker* (article *SegmentFormat*).
final class ArchivedSegment: File {
    private let file: any File
    private let hidden: [Range<UInt64>]
    private let onRead: @Sendable () -> Void

    /// A sector of its own, in the padding of the first header.
    private static let marker: Range<UInt64> = 512..<528
    private static let magic: UInt32 = 0x444E_4541

    /// - Parameters:
    ///   - usesMarker: false for a file in the log itself, whose writer does not update a marker.
    ///   - onRead: reports progress.
    init(_ file: any File, usesMarker: Bool = true, onRead: @escaping @Sendable () -> Void = {}) throws(FileError) {
        self.file = file
        self.onRead = onRead
        let groupsEnd = Layout.groupsEnd(segmentByteCount: max(try file.byteCount(), UInt64(Layout.blockByteCount)))
        let end = usesMarker ? Self.end(of: file) : nil
        hidden = [Self.marker, min(end ?? groupsEnd, groupsEnd)..<groupsEnd]
    }

    /// The end of the complete appends. Nil without an intact marker, which changes only while all groups are durable.
    static func end(of file: any File) -> UInt64? {
        guard let bytes = try? file.read(byteCountMax: marker.count, at: marker.lowerBound), bytes.count == marker.count
        else { return nil }
        let end = unsafe bytes.span.bytes.integer(at: 4, UInt64.self)
        return bytes == encodedMarker(end) ? end : nil
    }

    /// Sets or removes the marker. Durable on return.
    static func mark(_ file: any File, end: UInt64?) throws(FileError) {
        let bytes = end.map(encodedMarker) ?? [UInt8](repeating: 0, count: marker.count)
        try unsafe file.write(bytes.span.bytes, at: marker.lowerBound)
        try file.syncAll()
    }

    private static func encodedMarker(_ end: UInt64) -> [UInt8] {
        let builder = ByteBuilder(capacity: marker.count)
        builder.append(littleEndian: magic)
        builder.append(littleEndian: end)
        let checksum = crc32c(builder.bytes)
        builder.append(littleEndian: checksum)
        return [UInt8](copying: builder.bytes)
    }

    var path: FilePath { file.path }

    func byteCount() throws(FileError) -> UInt64 { try file.byteCount() }

    func read(into bytes: inout MutableRawSpan, at offset: UInt64) throws(FileError) -> Int {
        let count = try file.read(into: &bytes, at: offset)
        onRead()
        for range in hidden {
            let part = range.clamped(to: offset..<offset + UInt64(count))
            unsafe bytes.withUnsafeMutableBytes { buffer in
                _ = unsafe buffer[Int(part.lowerBound - offset)..<Int(part.upperBound - offset)]
                    .initializeMemory(as: UInt8.self, repeating: 0)
            }
        }
        return count
    }

    func write(_ bytes: RawSpan, at offset: UInt64) throws(FileError) { try file.write(bytes, at: offset) }
    func sync() throws(FileError) { try file.sync() }
    func syncAll() throws(FileError) { try file.syncAll() }
    func resize(to byteCount: UInt64) throws(FileError) { try file.resize(to: byteCount) }
    func allocate(byteCount: UInt64) throws(FileError) { try file.allocate(byteCount: byteCount) }
}
