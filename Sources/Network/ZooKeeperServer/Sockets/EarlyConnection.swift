import CoreTypes
import NIOCore
import ReplicaEngine

/// Handles a connection that arrives before the replica is open. A bootstrapping server waits for its peers, and an
/// orchestrator may start those only after this one reports that it is alive. Four-letter words are answered. Other
/// connections are closed immediately, so that clients try the next server.
final class EarlyConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let opening: ServerOpening
    private var configuration: ServerConfiguration { opening.configuration }
    private var received = ByteBuffer()
    /// Closes a connection that stays silent.
    private var timeout: Scheduled<Void>?

    private static let patience = TimeAmount.seconds(1)

    init(_ opening: ServerOpening) { self.opening = opening }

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

    /// The lines of `mntr` that explain the wait.
    private var readiness: String {
        guard let outage = opening.bootstrapOutage else { return "" }
        return "zk_ready\t0\nzk_not_ready_reason\t\(outage.kind.rawValue)\nzk_not_ready_detail\t\(outage)\n"
    }

    private func answer(to bytes: FirstBytes) -> String? {
        switch bytes {
        case .word(.mntr) where configuration.fourLetterWords.contains(.mntr): FourLetterWord.notServing + readiness
        case .word(let word): configuration.answerWithoutReplica(to: word)
        case .unsupportedWord(let word): FourLetterWord.refusal(of: word)
        case .frame, .perhapsHTTP, .tls: nil
        }
    }
}
