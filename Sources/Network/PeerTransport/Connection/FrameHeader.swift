import CoreTypes
import NIOCore

/// The header that precedes each body, or each part of a body:
///
/// ```
/// 0            4            8
/// +------------+------------+-----
/// | u32 length | u32 CRC-32C| bytes
/// +------------+------------+-----
/// ```
///
/// The top two bits of the length are the `FramePiece`. The checksum covers a u64 followed by the bytes. The u64 is the
/// number of earlier frames in this direction of the connection, with the piece in its top two bits.
struct FrameHeader: Equatable {
    static let byteCount = 8

    /// The number of bytes after the header.
    var bodyByteCount: Int
    var piece: FramePiece
    var checksum: UInt32

    init(of body: RawSpan, piece: FramePiece = .whole, number: UInt64) {
        bodyByteCount = body.byteCount
        self.piece = piece
        checksum = FrameHeader.checksum(of: body, piece: piece, number: number)
    }

    /// Decodes the header at `offset`. The caller must have checked that the whole header is present.
    init(_ bytes: RawSpan, at offset: Int) {
        let length = bytes.integer(at: offset, UInt32.self)
        if let piece = FramePiece(rawValue: length & FramePiece.mask) {
            self.piece = piece
            bodyByteCount = Int(length & ~FramePiece.mask)
        } else {
            piece = .whole
            bodyByteCount = Int(length)
        }
        checksum = bytes.integer(at: offset + 4, UInt32.self)
    }

    /// The length field as it is sent, including the piece bits.
    var length: UInt32 { UInt32(truncatingIfNeeded: bodyByteCount) | piece.rawValue }

    static func checksum(of body: RawSpan, piece: FramePiece, number: UInt64) -> UInt32 {
        let counted = number | UInt64(piece.rawValue) << 32
        let prefix = withUnsafeBytes(of: counted.littleEndian) { crc32c(RawSpan(_unsafeBytes: $0)) }
        return crc32c(body, continuing: prefix)
    }

    /// Whether the length is within the limits for a frame.
    var isPlausible: Bool { bodyByteCount > 0 && bodyByteCount <= Limits.peerBodyByteCountMax }
}

/// Whether a frame holds a whole message or part of one. It is stored in the top two bits of the frame's length field.
///
/// A large message is split into several frames, so that other messages can be sent between them. Each direction
/// carries at most one split message at a time. Messages are split only for peers that support it; see `PeerVersions`.
enum FramePiece: UInt32 {
    case whole = 0
    /// More of the body follows.
    case part = 0x8000_0000
    case lastPart = 0xC000_0000

    static let mask: UInt32 = 0xC000_0000
}

extension ByteBuffer {
    /// Appends a frame with a single capacity reservation.
    mutating func writeFrame(_ body: RawSpan, piece: FramePiece = .whole, number: UInt64) {
        let header = FrameHeader(of: body, piece: piece, number: number)
        let byteCount = FrameHeader.byteCount + header.bodyByteCount
        writeWithUnsafeMutableBytes(minimumWritableBytes: byteCount) { target in
            target.storeBytes(of: header.length.littleEndian, toByteOffset: 0, as: UInt32.self)
            target.storeBytes(of: header.checksum.littleEndian, toByteOffset: 4, as: UInt32.self)
            body.withUnsafeBytes { source in
                if let start = source.baseAddress, let place = target.baseAddress {
                    (place + FrameHeader.byteCount).copyMemory(from: start, byteCount: source.count)
                }
            }
            return byteCount
        }
    }
}
