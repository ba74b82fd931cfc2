import CoreTypes
import NIOCore
import ZooKeeperWire

/// Classifies the first four bytes of a connection.
///
/// In the ZooKeeper protocol these bytes are a frame length. Four letters, read as a length, would mean at least half a
/// gigabyte, far above any limit, so text cannot be confused with a valid frame.
enum FirstBytes: Equatable {
    /// The length of the first frame.
    case frame(FrameLength)
    case word(FourLetterWord)
    /// A four-letter word of ZooKeeper's that this server does not answer.
    case unsupportedWord(String)
    /// Possibly an HTTP request. `isHTTP` decides once eight bytes have arrived.
    case perhapsHTTP
    /// A TLS ClientHello, sent to a plain port by mistake.
    case tls

    init(_ bytes: UInt32, frameByteCountMax: Int) {
        let text = FirstBytes.text(bytes)
        if bytes >> 16 == 0x1603 {
            self = .tls
        } else if let word = text.flatMap(FourLetterWord.init) {
            self = .word(word)
        } else if let text, FourLetterWord.unsupported.contains(text) {
            self = .unsupportedWord(text)
        } else if let text, FirstBytes.methods.contains(text) {
            self = .perhapsHTTP
        } else {
            self = .frame(FrameLength(Int32(bitPattern: bytes), byteCountMax: frameByteCountMax))
        }
    }

    /// The first four bytes of each HTTP method.
    private static let methods = ["GET ", "HEAD", "POST", "PUT ", "DELE", "CONN", "OPTI", "TRAC", "PATC", "PRI "]

    /// Whether the first eight bytes start an HTTP request: a method and the start of a target.
    static func isHTTP(_ bytes: UInt64) -> Bool {
        let letters = stride(from: UInt64(56), through: 0, by: -8).map { UInt8(bytes >> $0 & 0xFF) }
        return beginnings.contains { letters.starts(with: $0.utf8.prefix(8)) }
    }

    private static let beginnings = [
        "GET /", "HEAD /", "POST /", "PUT /", "DELETE /", "CONNECT ", "OPTIONS ", "TRACE /", "PATCH /", "PRI * HT",
        "GET http", "HEAD htt", "POST htt",
    ]

    private static func text(_ bytes: UInt32) -> String? {
        let letters = [UInt8(bytes >> 24), UInt8(bytes >> 16 & 0xFF), UInt8(bytes >> 8 & 0xFF), UInt8(bytes & 0xFF)]
        guard letters.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) else { return nil }
        return String(decoding: letters, as: UTF8.self)
    }
}

/// Answers four-letter words, and clients that speak another protocol.
extension ClientConnection {
    /// The result of inspecting a connection's first bytes.
    enum Recognition {
        /// The client speaks the ZooKeeper protocol.
        case frames
        /// More bytes are needed to decide.
        case needsMore
        /// A response was sent, and the connection is closing.
        case answered
    }

    /// Inspects the first bytes. There must be at least four.
    func recognise(_ bytes: RawSpan) -> Recognition {
        let word = bytes.integer(bigEndianAt: 0, UInt32.self)
        switch FirstBytes(word, frameByteCountMax: server.configuration.frameByteCountMax) {
        case .frame:
            lifecycle.handle(.framesDetected)
            return .frames
        case .perhapsHTTP:
            guard bytes.byteCount >= 8 else { return .needsMore }
            let eight = bytes.integer(bigEndianAt: 0, UInt64.self)
            // Any other text is treated as a frame length, which exceeds every limit.
            guard FirstBytes.isHTTP(eight) else {
                lifecycle.handle(.framesDetected)
                return .frames
            }
            server.noteForeign(self, protocolName: "HTTP")
            answer(text: ClientConnection.answerToHTTP)
        case .word(let word):
            if let text = server.answer(to: word) {
                answer(text: text)
            } else if let kind = Listing.Kind(named: word.rawValue) {
                answer(listing: kind)
            }
        case .unsupportedWord(let word):
            answer(text: FourLetterWord.refusal(of: word))
        case .tls:
            server.noteForeign(self, protocolName: "TLS")
            for byte in ClientConnection.answerToTLS { output.append(bigEndian: byte) }
            finish()
        }
        return .answered
    }

    private func answer(text: String) {
        output.append(utf8: text)
        finish()
    }

    private func answer(listing kind: Listing.Kind) {
        isOutputHeld = true
        finish()
        let request = ListingQueue.Request(kind: kind, isJSON: false, closed: context?.channel.closeFuture) { [self] in
            guard let context else { return }
            let response = $0 ?? ByteBuffer(string: Listing.refusal)
            server.statistics.sentByteCount += UInt64(response.readableBytes)
            context.write(wrapOutboundOut(response), promise: nil)
            (isOutputHeld, mayChannelHoldOutput) = (false, true)
            server.mark(self)
        }
        server.listings.add(request, server)
    }

    private func finish() {
        lifecycle.handle(.textAnswered)
        machine.close()
        server.mark(self)
    }

    private static let answerToHTTP: String = {
        let text = """
            This is a ZooKeeper client port; it does not speak HTTP.
            Connect with a ZooKeeper client, or ask for statistics: echo srvr | nc HOST PORT

            """
        return "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\n"
            + "Content-Length: \(text.utf8.count)\r\nConnection: close\r\n\r\n\(text)"
    }()

    /// A fatal `protocol_version` alert, which makes a TLS client fail immediately with a clear error (RFC 8446, §6.2).
    private static let answerToTLS: [UInt8] = [0x15, 0x03, 0x01, 0x00, 0x02, 0x02, 0x46]
}
