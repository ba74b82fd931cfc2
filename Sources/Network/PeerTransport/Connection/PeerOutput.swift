import CoreTypes
import NIOCore
import PeerWire

/// The send queue for one peer: the output that has not been passed to its channel yet.
///
/// Messages (frame bodies) are sent in order, except that urgent ones overtake waiting ones. A large message is split
/// into parts if the peer supports that, so an urgent message waits for at most a few batches of 64 KiB rather than for
/// megabytes.
struct PeerOutput {
    /// The approximate number of bytes passed to the channel at once, and the maximum size of one part of a split
    /// message.
    static let batchByteCount = 65_536
    /// The most bytes of large urgent messages that can precede a heartbeat. It fits the activity of 40,000 sessions.
    private static let urgentByteCountMax = 8 * batchByteCount
    /// A buffer with a larger capacity is freed once it is empty.
    private static let keptByteCountMax = 1_048_576

    /// The encoded frames of the next batch.
    private var frames = ByteBuffer()
    private var frameCount: UInt64 = 0
    /// The messages that did not fit into the next batch (`frames`), in order, each prefixed with its length as a u32.
    /// If a message is split, its prefix is consumed with the first part.
    private var waiting = ByteBuffer()
    /// The number of unsent bytes of the message that is being split into frames, or 0 if there is none.
    private var restByteCount = 0

    /// The total number of queued bytes.
    var byteCount: Int { frames.readableBytes + waiting.readableBytes }

    /// Whether more messages are queued than fit into the next batch for the channel.
    var hasWaiting: Bool { waiting.readableBytes > 0 }

    /// Appends unframed handshake bytes.
    mutating func append(_ bytes: [UInt8]) { frames.writeBytes(bytes) }

    /// Appends a body, which must not be empty.
    mutating func append(_ body: RawSpan) {
        let isNext = !hasWaiting && frames.readableBytes < PeerOutput.batchByteCount
        let isSmall = body.byteCount <= PeerOutput.batchByteCount
        let mayOvertake = isSmall || frames.readableBytes + body.byteCount <= PeerOutput.urgentByteCountMax
        if isSmall && isNext || mayOvertake && PeerWire.isUrgent(body) { return appendFrame(body, .whole) }
        // Discard consumed bytes, which would otherwise accumulate in a buffer that never empties.
        if waiting.readerIndex > waiting.readableBytes { waiting.discardReadBytes() }
        waiting.writeInteger(UInt32(truncatingIfNeeded: body.byteCount), endianness: .little)
        _ = body.withUnsafeBytes { waiting.writeBytes($0) }
    }

    /// Removes and returns the next batch for the channel, or nil if the queue is empty.
    mutating func takeBatch() -> ByteBuffer? {
        while frames.readableBytes < PeerOutput.batchByteCount, hasWaiting { takeWaiting() }
        if !hasWaiting { PeerOutput.empty(&waiting) }
        guard frames.readableBytes > 0 else { return nil }
        defer { frames = ByteBuffer() }
        return frames
    }

    /// Reuses the memory of a batch that has been written completely.
    mutating func reuse(_ batch: inout ByteBuffer) {
        guard frames.readableBytes == 0 else { return }
        PeerOutput.empty(&batch)
        swap(&frames, &batch)
    }

    /// Encodes the first waiting message, or its next part, as a frame.
    private mutating func takeWaiting() {
        let isBegun = restByteCount > 0
        if !isBegun { restByteCount = Int(waiting.readInteger(endianness: .little, as: UInt32.self) ?? 0) }
        let byteCount = min(restByteCount, PeerOutput.batchByteCount)
        restByteCount -= byteCount
        let piece: FramePiece = restByteCount > 0 ? .part : isBegun ? .lastPart : .whole
        var bytes = waiting.readSlice(length: byteCount) ?? ByteBuffer()
        bytes.readWithUnsafeReadableBytes { bytes in
            appendFrame(RawSpan(_unsafeBytes: bytes), piece)
            return bytes.count
        }
    }

    private mutating func appendFrame(_ body: RawSpan, _ piece: FramePiece) {
        frames.writeFrame(body, piece: piece, number: frameCount)
        frameCount += 1
    }

    /// Empties a buffer in place, so that uniquely referenced storage is reused.
    private static func empty(_ buffer: inout ByteBuffer) {
        if buffer.capacity <= keptByteCountMax { buffer.clear() } else { buffer = ByteBuffer() }
    }
}
