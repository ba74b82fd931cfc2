import Consensus
import CoreTypes
import NIOCore
import PeerWire

/// Framing on an established connection.
extension PeerConnection {
    /// Delivers every complete frame.
    ///
    /// - Returns: the number of bytes consumed, which is all of them if the connection ended.
    func takeFrames(_ bytes: RawSpan) -> Int {
        guard let identity = facts?.identity, let delegate = transport.delegate else { return bytes.byteCount }
        var offset = 0
        while bytes.byteCount - offset >= FrameHeader.byteCount {
            let header = FrameHeader(bytes, at: offset)
            guard header.isPlausible else {
                end(.badLength(Int(header.length)))
                return bytes.byteCount
            }
            let start = offset + FrameHeader.byteCount
            guard bytes.byteCount - start >= header.bodyByteCount else { break }
            offset = start + header.bodyByteCount
            let content = bytes.extracting(start..<offset)
            let checksum = FrameHeader.checksum(of: content, piece: header.piece, number: receivedFrames)
            guard checksum == header.checksum else {
                end(.badChecksum)
                return bytes.byteCount
            }
            receivedFrames += 1
            if header.piece == .whole {
                deliver(content, from: identity, to: delegate)
            } else {
                take(content, isLast: header.piece == .lastPart, from: identity, delegate)
            }
            guard phase == .established else { return bytes.byteCount }
        }
        return offset
    }

    private func deliver(_ body: RawSpan, from identity: ReplicaIdentity, to delegate: any PeerTransportDelegate) {
        transport.counters.receivedFrames += 1
        hasDelivered = true
        do throws(PeerWireError) {
            try delegate.peerReceived(body, from: identity)
        } catch {
            end(.badBody(error))
        }
    }

    /// Appends a part to the split message being reassembled, and delivers the message after its last part.
    private func take(
        _ part: RawSpan, isLast: Bool, from identity: ReplicaIdentity, _ delegate: any PeerTransportDelegate
    ) {
        let byteCount = parts.readableBytes + part.byteCount
        guard byteCount <= Limits.peerBodyByteCountMax else { return end(.badLength(byteCount)) }
        _ = part.withUnsafeBytes { parts.writeBytes($0) }
        guard isLast else { return delegate.transferProgressed(.incoming, with: identity.replica) }
        let body = parts
        parts = ByteBuffer()
        body.withUnsafeReadableBytes { deliver(RawSpan(_unsafeBytes: $0), from: identity, to: delegate) }
    }

    /// Tells the delegate that a large frame is still arriving. This is needed for a peer that cannot split messages,
    /// because it sends a large message as a single frame.
    func noteUnread(_ byteCount: Int) {
        guard phase == .established, byteCount > PeerOutput.batchByteCount, let replica = facts?.identity.replica else {
            return
        }
        transport.delegate?.transferProgressed(.incoming, with: replica)
    }

    /// Queues a body for the next flush.
    ///
    /// - Returns: false if the body does not fit and is dropped. If even a small body does not fit, the peer is not
    ///   reading, and the connection is closed. Closing it for a large one would discard the large message in transit,
    ///   which a retry could then never complete.
    func append(_ body: RawSpan) -> Bool {
        invariant(body.byteCount <= Limits.peerBodyByteCountMax, "a message of \(body.byteCount) bytes")
        let waiting = output.byteCount + (isBlocked ? handedByteCount : 0)
        guard waiting + FrameHeader.byteCount + body.byteCount <= transport.options.queueByteCountMax else {
            if body.byteCount <= PeerOutput.batchByteCount { end(.queueFull(byteCount: waiting)) }
            return false
        }
        output.append(body)
        return true
    }

    /// Records the time of an explicit flush, for `isBusy`.
    func noteFlush(at now: Int64) {
        flushInterval = now - flushedAt
        flushedAt = now
    }

    /// Whether flushes are so frequent that another one is likely soon.
    func isBusy(at now: Int64) -> Bool {
        let most = Int64(transport.options.unhurriedMicroseconds) * 1_000
        return flushInterval < most && now - flushedAt < most
    }

    /// Whether the channel still holds unwritten bytes.
    private var isBlocked: Bool { context?.channel.isWritable == false }

    /// Passes queued output to the channel one batch at a time, until the socket takes no more. It is called again when
    /// the channel has drained. The backlog of a slow peer therefore stays in `output`, where an urgent message can
    /// overtake it.
    func writeOutput() {
        guard !isWriting else { return }
        isWriting = true
        defer { isWriting = false }
        while phase != .ended, !isHeld, let context, context.channel.isWritable, var batch = output.takeBatch() {
            handedByteCount = batch.readableBytes
            transport.counters.sentByteCount += UInt64(handedByteCount)
            context.writeAndFlush(wrapOutboundOut(batch), promise: nil)
            if phase != .ended, !isBlocked { output.reuse(&batch) }
        }
    }
}
