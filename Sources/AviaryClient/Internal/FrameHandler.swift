internal import CoreTypes
internal import NIOCore
internal import TLS
internal import ZooKeeperWire

/// Splits the server's byte stream into frames and passes them to the connection's session.
///
/// Thread: the event loop.
final class FrameHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let session: SessionMachine
    private let link: any ServerChannel
    private var unread = ByteBuffer()

    init(_ session: SessionMachine, link: any ServerChannel) {
        self.session = session
        self.link = link
    }

    func channelActive(context: ChannelHandlerContext) { session.opened(link) }

    func channelInactive(context: ChannelHandlerContext) {
        session.lost(link, "the server closed the connection")
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .refused(let reason, _)? = event as? TLSEvent { session.lost(link, reason) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        session.lost(link, connectionFailureReason(error))
        context.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        unread.writeBuffer(&bytes)
        var isBroken = false
        let consumed = unread.withUnsafeReadableBytes { bytes in
            takeFrames(RawSpan(_unsafeBytes: bytes), &isBroken)
        }
        unread.moveReaderIndex(forwardBy: consumed)
        if unread.readableBytes == 0 {
            unread.clear()
        } else if unread.readerIndex > 1 << 16 {
            unread.discardReadBytes()
        }
        if isBroken {
            session.lost(link, "the server sent an invalid reply")
            context.close(promise: nil)
        }
    }

    private func takeFrames(_ bytes: RawSpan, _ isBroken: inout Bool) -> Int {
        var offset = 0
        while bytes.byteCount - offset >= FrameLength.byteCount {
            let length = bytes.integer(bigEndianAt: offset, Int32.self)
            guard case .body(let count) = FrameLength(length, byteCountMax: Int(Int32.max)) else {
                isBroken = true
                return bytes.byteCount
            }
            let start = offset + FrameLength.byteCount
            guard bytes.byteCount - start >= count else { break }
            offset = start + count
            guard session.take(frame: bytes.extracting(start..<offset), on: link) else {
                isBroken = true
                return bytes.byteCount
            }
        }
        return offset
    }
}
