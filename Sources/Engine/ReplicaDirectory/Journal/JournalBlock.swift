package import CoreTypes
internal import LZ4

/// The state after a slot.
package struct JournalPosition: Equatable, Sendable {
    package var slot: Slot
    var zxid: Zxid

    package init(slot: Slot, zxid: Zxid) {
        self.slot = slot
        self.zxid = zxid
    }
}

/// The results and the changes of the slots after `start`, through `end`.
struct JournalBlock: Sendable {
    var start: JournalPosition
    var end: JournalPosition
    var results: [UInt8]
    var changes: [UInt8]

    /// A larger slot leaves a gap in the journal.
    package static let byteCountMax = 1 << 30

    package var byteCount: Int { results.count + changes.count }

    package func encode(into bytes: ByteBuilder, _ codec: BlockCodec) {
        let offset = bytes.count
        bytes.append(zeros: 8)
        for position in [start, end] {
            bytes.append(littleEndian: position.slot.rawValue)
            bytes.append(littleEndian: position.zxid.rawValue)
        }
        for part in [results, changes] {
            let size = part.count < 256 ? nil : unsafe codec.compress(part.span.bytes)
            bytes.append(littleEndian: UInt32(part.count))
            bytes.append(littleEndian: UInt32(size ?? part.count))
            if let size { bytes.append(codec.bytes(size)) } else { unsafe bytes.append(part.span.bytes) }
        }
        bytes.overwrite(at: offset, littleEndian: UInt32(bytes.count - offset - 8))
        let checksum = crc32c(bytes.bytes.extracting(droppingFirst: offset + 8))
        bytes.overwrite(at: offset + 4, littleEndian: checksum)
    }

    /// Decodes the blocks of a file whose end `isWanted`, until `body` returns false.
    ///
    /// - Returns: false if the file is corrupt or `body` throws.
    package static func decode(
        _ bytes: RawSpan, of file: JournalFile, where isWanted: (JournalPosition) -> Bool,
        _ body: (JournalBlock) throws -> Bool
    ) -> Bool {
        let codec = BlockCodec()
        var blocks = ByteReader(bytes)
        var end = file.start
        do {
            while end.slot < file.end.slot {
                let (size, checksum): (UInt32, UInt32) = (try blocks.integer(), try blocks.integer())
                let block = try blocks.bytes(Int(size))
                var reader = ByteReader(block)
                let start = JournalPosition(
                    slot: Slot(rawValue: try reader.integer()), zxid: Zxid(rawValue: try reader.integer()))
                guard crc32c(block) == checksum, start == end else { return false }
                end = JournalPosition(
                    slot: Slot(rawValue: try reader.integer()), zxid: Zxid(rawValue: try reader.integer()))
                if end.slot > file.end.slot { end = file.end }
                guard isWanted(end) else { continue }
                guard let results = try part(&reader, codec), let changes = try part(&reader, codec) else {
                    return false
                }
                guard try body(JournalBlock(start: start, end: end, results: results, changes: changes)) else {
                    return true
                }
            }
        } catch {
            return false
        }
        return end == file.end
    }

    @_lifetime(reader: copy reader)
    private static func part(_ reader: inout ByteReader, _ codec: BlockCodec) throws -> [UInt8]? {
        let (size, storedSize) = (Int(try reader.integer(UInt32.self)), Int(try reader.integer(UInt32.self)))
        let stored = try reader.bytes(storedSize)
        if storedSize == size { return [UInt8](copying: stored) }
        // LZ4 expands its input at most 255 times.
        guard size <= min(byteCountMax, storedSize * 255), codec.decompress(stored, byteCount: size) else { return nil }
        return [UInt8](copying: codec.bytes(size))
    }
}
