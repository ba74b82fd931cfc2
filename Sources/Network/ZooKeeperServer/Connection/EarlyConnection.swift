import CoreTypes
import NIOCore

/// Handles a connection that arrives before the replica is open. A bootstrapping server waits for its peers, and an
/// orchestrator may start those only after this one reports that it is alive. Four-letter words are answered. Other
/// connections are closed immediately, so that clients try the next server.
final class EarlyConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let configuration: ServerConfiguration
    private var received = ByteBuffer()
    /// Closes a connection that stays silent.
    private var timeout: Scheduled<Void>?

    private static let patience = TimeAmount.seconds(1)

    init(_ configuration: ServerConfiguration) { self.configuration = configuration }

    func channelActive(context: ChannelHandlerContext) {
        timeout = context.eventLoop.assumeIsolated().scheduleTask(in: Self.patience) { context.close(promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) { timeout?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var incoming = unwrapInboundIn(data)
        received.writeBuffer(&incoming)
        guard let bytes = received.getInteger(at: received.readerIndex, as: UInt32.self) else { return }
        if let answer = answer(to: FirstBytes(bytes, frameByteCountMax: configuration.frameByteCountMax)) {
            context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: answer)), promise: nil)
        }
        context.close(promise: nil)
    }

    private func answer(to bytes: FirstBytes) -> String? {
        switch bytes {
        case .word(let word): configuration.answerWithoutReplica(to: word)
        case .unsupportedWord(let word): FourLetterWord.refusal(of: word)
        case .frame, .perhapsHTTP, .tls: nil
        }
    }
}
