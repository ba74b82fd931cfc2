import CoreTypes
import Gateway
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

    /// Nil if more bytes are needed to decide. The result is `perhapsHTTP` only for an HTTP request.
    init?(_ bytes: ByteBuffer, frameByteCountMax: Int) {
        guard let word = bytes.getInteger(at: bytes.readerIndex, as: UInt32.self) else { return nil }
        self.init(word, frameByteCountMax: frameByteCountMax)
        guard self == .perhapsHTTP else { return }
        guard let eight = bytes.getInteger(at: bytes.readerIndex, as: UInt64.self) else { return nil }
        // Any other text is treated as a frame length, which exceeds every limit.
        if !Self.isHTTP(eight) { self = .frame(.tooLong(Int32(bitPattern: word))) }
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
extension ZooKeeperServer {
    /// - Parameter closed: completes when the client's connection has closed.
    func answer(
        _ bytes: FirstBytes, from connection: Connection, closed: EventLoopFuture<Void>?,
        _ completion: @escaping (ByteBuffer) -> Void
    ) {
        switch bytes {
        case .frame: invariantBroken("a frame is answered as text", #fileID, #line)
        case .perhapsHTTP:
            noteForeign(connection, protocolName: "HTTP")
            completion(ByteBuffer(string: Self.answerToHTTP))
        case .tls:
            noteForeign(connection, protocolName: "TLS")
            completion(ByteBuffer(bytes: Self.answerToTLS))
        case .unsupportedWord(let word): completion(ByteBuffer(string: FourLetterWord.refusal(of: word)))
        case .word(let word):
            let text = answer(to: word)
            guard text == nil, let kind = Listing.Kind(named: word.rawValue) else {
                return completion(ByteBuffer(string: text ?? ""))
            }
            let request = ListingQueue.Request(kind: kind, isJSON: false, closed: closed) {
                completion($0 ?? ByteBuffer(string: Listing.refusal))
            }
            listings.add(request, self)
        }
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
