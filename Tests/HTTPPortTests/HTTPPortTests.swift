import HTTPPort
import NIOCore
import NIOPosix
import Testing

@Suite("The HTTP port")
struct HTTPPortTests {
    @Test("paths and parameters are decoded, and invalid targets are refused")
    func questions() throws {
        let question = try #require(HTTPRequest(target: "/tree%20a?path=/x%2Fy%3F+z&empty&a=b=c"))
        #expect(question.path == "/tree a")
        #expect(question["path"] == "/x/y? z" && question["empty"] == "" && question["a"] == "b=c")
        #expect(question["none"] == nil)
        for target in ["", "x", "*", "/%", "/%4", "/%+1", "/%zz", "/%ff", "/?a=%ff", "http://host/"] {
            #expect(HTTPRequest(target: target) == nil, "\(target)")
        }
    }

    /// Sends raw bytes to a server that echoes the path, and returns everything it sends before it closes.
    private func answer(to bytes: String) async throws -> String {
        let group = MultiThreadedEventLoopGroup.singleton
        let listener = try await HTTPListener.start(host: "127.0.0.1", port: 0, on: group.next()) { question in
            group.next().makeSucceededFuture(.text(question.path))
        }
        let address = try #require(listener.address)
        let text = group.next().makePromise(of: String.self)
        _ = try await ClientBootstrap(group: group).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(RawClient(bytes, text))
            }
        }.connect(to: address).get()
        let said = try await text.futureResult.get()
        await listener.stop()
        return said
    }

    @Test(
        "requests get the expected status and body",
        arguments: [
            ("GET /a HTTP/1.1\r\nHost: localhost\r\n\r\n", "200", "/a"),
            ("GET /a HTTP/1.0\r\n\r\n", "200", "/a"),
            ("HEAD /a HTTP/1.1\r\nHost: 127.0.0.1:80\r\n\r\n", "200", ""),
            ("GET /a HTTP/1.1\r\nHost: other.example\r\n\r\n", "403", "the Host header must be localhost"),
            ("GET /a HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: cross-site\r\n\r\n", "403", "cross-site requests"),
            ("POST /a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nabc", "405", "only GET"),
            ("GET /%zz HTTP/1.1\r\nHost: localhost\r\n\r\n", "400", "invalid path"),
            ("nonsense\r\n\r\n", "400", ""),
        ])
    func answers(question: String, status: String, body: String) async throws {
        let text = try await answer(to: question)
        #expect(text.hasPrefix("HTTP/1.1 \(status) ") || text.hasPrefix("HTTP/1.0 \(status) "), "\(text)")
        let parts = text.split(separator: "\r\n\r\n", maxSplits: 1, omittingEmptySubsequences: false)
        #expect(parts.last?.contains(body) == true || body.isEmpty && parts.last == "")
    }
}

/// Sends a request once connected, and collects the response until the server closes. It needs no task, so a busy
/// machine does not make the server time out.
private final class RawClient: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let question: String
    private let answer: EventLoopPromise<String>
    private var text = ""

    init(_ question: String, _ answer: EventLoopPromise<String>) {
        self.question = question
        self.answer = answer
    }

    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: question)), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { text += String(buffer: unwrapInboundIn(data)) }

    func channelInactive(context: ChannelHandlerContext) { answer.succeed(text) }
}
