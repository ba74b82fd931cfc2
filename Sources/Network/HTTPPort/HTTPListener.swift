package import NIOCore
import NIOHTTP1
import NIOPosix
import PosixIO
package import TLS

/// A minimal HTTP server for probes, monitoring and browsers. Each connection carries one request.
///
/// It resists requests that a foreign web page makes a browser send. Only `GET` and `HEAD` are served. Over loopback,
/// the `Host` header must name this machine, which defeats DNS rebinding.
package final class HTTPListener: Sendable {
    /// Called on the event loop.
    package typealias Answer = @Sendable (HTTPRequest) -> EventLoopFuture<HTTPResponse>

    /// How a port serves HTTPS.
    package struct Encryption: Sendable {
        let keys: WatchedFiles<TLSKeys>
        let allowsPlain: Bool
        let onRefusal: @Sendable (_ reason: String, _ client: SocketAddress?) -> Void

        /// - Parameters:
        ///   - allowsPlain: the port serves plain HTTP as well.
        ///   - onRefusal: called on the event loop when a handshake fails.
        package init(
            keys: WatchedFiles<TLSKeys>, allowsPlain: Bool,
            onRefusal: @escaping @Sendable (_ reason: String, _ client: SocketAddress?) -> Void
        ) {
            self.keys = keys
            self.allowsPlain = allowsPlain
            self.onRefusal = onRefusal
        }
    }

    /// The maximum number of simultaneous connections. Further ones are closed.
    private static let connectionCountMax = 64

    private let listener: any Channel

    private init(_ listener: any Channel) { self.listener = listener }

    package var address: SocketAddress? { listener.localAddress }

    package static func start(
        host: String, port: Int, encryption: Encryption? = nil, on eventLoop: any EventLoop, answer: @escaping Answer
    ) async throws -> HTTPListener {
        let count = NIOLoopBoundBox.makeBoxSendingValue(0, eventLoop: eventLoop)
        let listener = try await ServerBootstrap(group: eventLoop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                eventLoop.makeCompletedFuture {
                    guard count.value < connectionCountMax else { throw ChannelError.operationUnsupported }
                    count.value += 1
                    channel.closeFuture.assumeIsolated().whenComplete { _ in count.value -= 1 }
                    let pipeline = channel.pipeline.syncOperations
                    if let encryption { try pipeline.acceptTLS(encryption.keys, allowsPlain: encryption.allowsPlain) }
                    try pipeline.configureHTTPServerPipeline()
                    try pipeline.addHandler(HTTPConnection(encryption: encryption, answer: answer))
                }
            }
            .bind(host: HostAddress.listening(on: host), port: port).get()
        return HTTPListener(listener)
    }

    /// Stops accepting connections.
    package func stop() async { try? await listener.close().get() }
}

/// Handles one request, sends the response, and closes the connection.
private final class HTTPConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let answer: HTTPListener.Answer
    private let encryption: HTTPListener.Encryption?
    private var isEncrypted = false
    private var isAnswered = false
    private var isHead = false
    private var deadline: Scheduled<Void>?

    init(encryption: HTTPListener.Encryption?, answer: @escaping HTTPListener.Answer) {
        self.encryption = encryption
        self.answer = answer
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event as? TLSEvent {
        case .established?: isEncrypted = true
        case .refused(let reason, let holder)?:
            encryption?.onRefusal(reason + (holder.map { " (\($0))" } ?? ""), context.remoteAddress)
        case .plain?, .beginning?, nil: context.fireUserInboundEventTriggered(event)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // Request bodies are ignored.
        guard case .head(let head) = unwrapInboundIn(data), !isAnswered else { return }
        isAnswered = true
        isHead = head.method == .HEAD
        guard head.method == .GET || isHead else {
            return end(context, with: .text("method not allowed: only GET and HEAD are supported\n", status: 405))
        }
        let isOfOtherPage = head.headers.first(name: "sec-fetch-site") == "cross-site"
        guard !isOfOtherPage || head.headers.first(name: "sec-fetch-mode") == "navigate" else {
            return end(context, with: .text("forbidden: cross-site requests are not allowed\n", status: 403))
        }
        // The `Host` check against DNS rebinding is not needed with TLS, because the browser has checked the host name
        // against the certificate.
        guard isEncrypted || Self.names(head.headers.first(name: "host"), context.localAddress) else {
            return end(
                context, with: .text("forbidden: the Host header must be localhost or an IP address\n", status: 403))
        }
        guard
            var request = HTTPRequest(target: head.uri, authorization: head.headers.first(name: "authorization"))
        else { return end(context, with: .text("bad request: invalid path\n", status: 400)) }
        request.closed = context.channel.closeFuture
        request.client = context.remoteAddress
        request.isOverLoopback = Self.isLoopback(context.localAddress) && Self.isLoopback(context.remoteAddress)
        // No timeout applies while the response is being produced.
        deadline?.cancel()
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        answer(request).hop(to: context.eventLoop).whenComplete { result in
            let (connection, context) = bound.value
            guard context.channel.isActive else { return }
            connection.beginPatience(context)
            switch result {
            case .success(let answer):
                if let file = answer.file {
                    connection.send(file, with: answer, context)
                } else {
                    connection.end(context, with: answer)
                }
            case .failure(let error): connection.end(context, with: .text("\(error)\n", status: 500))
            }
        }
    }

    /// Whether the `Host` header is acceptable. Over loopback it must be `localhost` or an IP address.
    private static func names(_ host: String?, _ address: SocketAddress?) -> Bool {
        guard isLoopback(address), let host else { return true }
        if host.hasPrefix("[") { return true }
        let name = host.prefix { $0 != ":" }.lowercased()
        return name == "localhost" || name.allSatisfy { $0.isASCII && $0.isNumber || $0 == "." }
    }

    /// Whether an address is a loopback address. A socket that listens on `::` reports IPv4 addresses with the prefix
    /// `::ffff:`.
    private static func isLoopback(_ address: SocketAddress?) -> Bool {
        guard let text = address?.ipAddress else { return false }
        return text == "::1" || text.hasPrefix("127.") || text.hasPrefix("::ffff:127.")
    }

    /// The timeout for receiving the request, and for sending the response or each chunk of a file.
    private static let patience = TimeAmount.seconds(30)

    func handlerAdded(context: ChannelHandlerContext) { beginPatience(context) }

    private func beginPatience(_ context: ChannelHandlerContext) {
        deadline?.cancel()
        deadline = context.eventLoop.assumeIsolated().scheduleTask(in: Self.patience) { context.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { deadline?.cancel() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    /// Sends a file in chunks, each after the previous one was written. The file is read off the event loop.
    private func send(_ file: HTTPResponse.File, with answer: HTTPResponse, _ context: ChannelHandlerContext) {
        let (eventLoop, channel) = (context.eventLoop, context.channel)
        let bound = NIOLoopBound((self, context), eventLoop: eventLoop)
        let reading = NonBlockingFileIO(threadPool: .singleton)
        reading.openFile(_deprecatedPath: file.path, eventLoop: eventLoop).whenComplete { result in
            let (connection, context) = bound.value
            guard case .success((let handle, _)) = result else {
                return connection.end(context, with: .text("cannot open the file\n", status: 500))
            }
            connection.writeHead(context, of: answer, byteCount: file.byteCount)
            reading.readChunked(
                fileHandle: handle, fromOffset: 0, byteCount: connection.isHead ? 0 : file.byteCount,
                chunkSize: 1 << 18, allocator: channel.allocator, eventLoop: eventLoop
            ) { piece in
                let (connection, context) = bound.value
                connection.beginPatience(context)
                return context.writeAndFlush(connection.wrapOutboundOut(.body(.byteBuffer(piece))))
            }.whenComplete { result in
                try? handle.close()
                let (connection, context) = bound.value
                // Close without ending the response, so that a partial file does not look complete.
                guard case .success = result else { return context.close(promise: nil) }
                connection.writeEnd(context)
            }
        }
    }

    private func end(_ context: ChannelHandlerContext, with answer: HTTPResponse) {
        writeHead(context, of: answer, byteCount: answer.body.readableBytes)
        if !isHead {
            context.write(wrapOutboundOut(.body(.byteBuffer(answer.body))), promise: nil)
        }
        writeEnd(context)
    }

    private func writeEnd(_ context: ChannelHandlerContext) {
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(.end(nil))).whenComplete { _ in channel.close(promise: nil) }
    }

    private func writeHead(_ context: ChannelHandlerContext, of answer: HTTPResponse, byteCount: Int) {
        var headers = HTTPHeaders([
            ("Content-Type", answer.contentType), ("Content-Length", "\(byteCount)"),
            ("Connection", "close"), ("Cache-Control", "no-store"), ("X-Content-Type-Options", "nosniff"),
        ])
        if answer.contentType.hasPrefix("text/html") {
            headers.add(
                name: "Content-Security-Policy",
                value: "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")
        }
        for header in answer.headers { headers.add(name: header.name, value: header.value) }
        let head = HTTPResponseHead(version: .http1_1, status: .init(statusCode: answer.status), headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
    }
}
