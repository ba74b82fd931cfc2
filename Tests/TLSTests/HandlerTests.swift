import CoreTypes
import NIOCore
import NIOEmbedded
import PosixIO
import SystemPackage
import TestSupport
import Testing

@testable import TLS

/// Records what reaches the handler after TLS.
private final class Recorder: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    var events: [String] = []
    var bytes: [UInt8] = []

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { bytes += unwrapInboundIn(data).readableBytesView }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { events.append("error: \(error)") }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event as? TLSEvent {
        case .established(let peer): events.append("established: \(peer?.holder ?? "")")
        case .refused(let reason, _): events.append("refused: \(reason)")
        case .plain, .beginning, nil: break
        }
    }
}

/// A client and a server with certificates of one CA, and a link between them that the test operates.
private struct Pair {
    let client = EmbeddedChannel()
    let server = EmbeddedChannel()
    let atClient = Recorder()
    let atServer = Recorder()

    init(dialling host: String = "db.example", serverName: String = "db.example") throws {
        let directory = try ScratchDirectory("tls")
        let now = WallClock.now.rawValue / 1_000
        let validity = (now - 3_600)...(now + 3_600)
        let root = try CertificateAuthority.make(commonName: "root", validity: validity)
        let authority = try #require(CertificateAuthority(pem: root.key + root.certificate))
        try directory.write(Array(root.certificate.utf8), to: "ca")
        func keys(_ name: String, names: [CertificateAuthority.Name]) throws -> WatchedFiles<TLSKeys> {
            let made = try authority.issue(commonName: name, names: names, isServer: !names.isEmpty, validity: validity)
            try directory.write(Array((made.key + made.certificate).utf8), to: name)
            return try TLSKeys.load(
                TLSSettings(keys: .init(directory.file(name).string), trust: .init(directory.file("ca").string)))
        }
        try server.pipeline.syncOperations.acceptTLS(try keys("server", names: [.dns(serverName)]), allowsPlain: false)
        try server.pipeline.syncOperations.addHandler(atServer)
        try client.pipeline.syncOperations.dialTLS(try keys("client", names: []), host: host)
        try client.pipeline.syncOperations.addHandler(atClient)
        for channel in [server, client] {
            channel.connect(to: try .init(ipAddress: "127.0.0.1", port: 1), promise: nil)
        }
    }

    /// Moves bytes in both directions until there are none, in pieces of at most `pieceByteCount`.
    func deliver(pieceByteCount: Int = .max) throws {
        var isMoving = true
        while isMoving {
            isMoving = false
            for (source, target) in [(client, server), (server, client)] {
                while var bytes = try source.readOutbound(as: ByteBuffer.self) {
                    isMoving = true
                    while bytes.readableBytes > 0, target.isActive,
                        let piece = bytes.readSlice(length: min(pieceByteCount, bytes.readableBytes))
                    {
                        try target.writeInbound(piece)
                    }
                }
            }
        }
    }
}

@Suite("The TLS handler")
struct HandlerTests {
    @Test("delivers writes made before the handshake, however the stream is cut", arguments: [1, 1_000, Int.max])
    func roundTrip(pieceByteCount: Int) throws {
        let pair = try Pair()
        let bytes = (0..<40_000).map { UInt8(truncatingIfNeeded: $0 &* 31) }
        pair.client.write(ByteBuffer(bytes: bytes.prefix(10)), promise: nil)
        let written = pair.client.writeAndFlush(ByteBuffer(bytes: bytes.dropFirst(10)))
        try pair.deliver(pieceByteCount: pieceByteCount)
        try written.wait()
        #expect(pair.atClient.events == ["established: CN=server"])
        #expect(pair.atServer.events == ["established: CN=client"])
        #expect(pair.atServer.bytes == bytes)
    }

    @Test("sends nothing to a server with another host's certificate", arguments: ["other.example", "d*.corp.example"])
    func wrongHost(serverName: String) throws {
        let pair = try Pair(dialling: "db.corp.example", serverName: serverName)
        let written = pair.client.writeAndFlush(ByteBuffer(string: "secret"))
        try pair.deliver()
        #expect(
            pair.atClient.events == [
                "refused: certificate is not for db.corp.example; reissue it with the subject alternative name db.corp.example"
            ])
        #expect(pair.atServer.events == ["refused: the peer sent an alert: certificate unknown"])
        #expect(pair.atServer.bytes.isEmpty && !pair.client.isActive && !pair.server.isActive)
        #expect(throws: ChannelError.ioOnClosedChannel) { try written.wait() }
    }

    @Test("closes the connection when a record was altered")
    func alteredRecord() throws {
        let pair = try Pair()
        try pair.deliver()
        pair.client.writeAndFlush(ByteBuffer(string: "hello"), promise: nil)
        var record = Array(try #require(try pair.client.readOutbound(as: ByteBuffer.self)).readableBytesView)
        record[6] ^= 1
        try pair.server.writeInbound(ByteBuffer(bytes: record))
        #expect(pair.atServer.events.last?.hasPrefix("error: ") == true)
        #expect(pair.atServer.bytes.isEmpty && !pair.server.isActive)
    }

    @Test("delivers the last bytes before a close, which is no error")
    func close() throws {
        let pair = try Pair()
        try pair.deliver()
        pair.server.writeAndFlush(ByteBuffer(string: "bye"), promise: nil)
        pair.server.close(promise: nil)
        try pair.deliver()
        #expect(pair.atClient.bytes == Array("bye".utf8))
        #expect(pair.atClient.events.count == 1 && !pair.client.isActive)
    }

    @Test("reports a connection that ends during the handshake")
    func endInHandshake() throws {
        let pair = try Pair()
        pair.client.pipeline.fireChannelInactive()
        #expect(pair.atClient.events == ["refused: the peer closed the connection during the handshake"])
    }
}
