internal import AviaryCommon
internal import CoreTypes
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import TLS

/// TCP and TLS on one of SwiftNIO's event loops.
final class NetworkRuntime: ClientRuntime {
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    private let keys: WatchedFiles<TLSKeys>?
    private let logger: Logger

    init(_ options: ZooKeeperClient.Options) throws(AviaryError) {
        logger = options.effectiveLogger
        do {
            keys = try options.tls.map {
                try TLSKeys.load(
                    TLSSettings(
                        keyStore: $0.keyStore, trustStore: $0.trustStore, password: $0.password, revoked: $0.revoked))
            }
        } catch {
            throw AviaryError(.badArguments, "\(error)")
        }
    }

    var runsTasksOffLoop: Bool { true }

    var nanoseconds: Int64 { Int64(NIODeadline.now().uptimeNanoseconds) }

    func randomNumber() -> UInt64 { TaskRuntime().randomNumber() }

    func schedule(afterNanoseconds delay: Int64, _ body: @escaping @Sendable () -> Void) {
        loop.scheduleTask(in: .nanoseconds(delay), body)
    }

    func execute(_ body: @escaping @Sendable () -> Void) { loop.execute(body) }

    func offload(_ body: @escaping @Sendable () -> Void) { NIOThreadPool.singleton.submit { _ in body() } }

    func reloadKeys() { keys?.scheduleReload(logger: logger) }

    func dial(_ server: ServerAddress, timeoutMilliseconds: Int64, for session: SessionMachine) {
        ClientBootstrap(group: loop)
            .channelOption(ChannelOptions.tcpOption(.tcp_nodelay), value: 1)
            .connectTimeout(.milliseconds(timeoutMilliseconds))
            .channelInitializer { [keys] channel in
                channel.eventLoop.makeCompletedFuture {
                    if let keys { try channel.pipeline.syncOperations.dialTLS(keys, host: server.host) }
                    try channel.pipeline.syncOperations.addHandler(FrameHandler(session, link: SocketLink(channel)))
                }
            }
            .connect(host: server.host, port: server.port)
            .whenFailure { session.dialFailed(connectionFailureReason($0)) }
    }
}

private final class SocketLink: ServerChannel {
    private let channel: any Channel

    init(_ channel: any Channel) { self.channel = channel }

    func write(emptying frames: ByteBuilder) {
        var buffer = channel.allocator.buffer(capacity: frames.count)
        _ = frames.bytes.withUnsafeBytes { buffer.writeBytes($0) }
        frames.removeAll()
        channel.writeAndFlush(buffer, promise: nil)
    }

    func close() { channel.close(promise: nil) }
}
