internal import NIOCore

/// The client side of TLS over a blocking transport.
package final class BlockingTLSClient {
    private let connection: TLSConnection
    private let write: ([UInt8]) throws -> Void
    private let read: () throws -> [UInt8]
    private var plaintext: [UInt8] = []
    private var isEstablished = false
    private var isAtEnd = false

    /// Completes the handshake.
    ///
    /// - Parameter read: returns no bytes at the end of the stream.
    package init(
        _ settings: TLSSettings, host: String, write: @escaping ([UInt8]) throws -> Void,
        read: @escaping () throws -> [UInt8]
    ) throws {
        connection = TLSConnection(try TLSKeys.load(settings), .dialling(host: host))
        (self.write, self.read) = (write, read)
        try process([])
        while !isEstablished, !isAtEnd { try advance() }
        if !isEstablished { throw TLSError(TLSConnection.closedInHandshake.reason) }
    }

    package func send(_ bytes: [UInt8]) throws {
        do throws(TLSConnection.Failure) {
            try connection.send([ByteBuffer(bytes: bytes)])
        } catch {
            throw TLSError(error.reason)
        }
        try write(Array(buffer: connection.takeOutput()))
    }

    /// Returns no bytes at the end of the stream.
    package func receive() throws -> [UInt8] {
        while plaintext.isEmpty, !isAtEnd { try advance() }
        return exchange(&plaintext, with: [])
    }

    private func advance() throws {
        let bytes = try read()
        if bytes.isEmpty { isAtEnd = true } else { try process(bytes) }
    }

    private func process(_ bytes: [UInt8]) throws {
        let received = connection.receive(ByteBuffer(bytes: bytes))
        if let failure = received.failure { throw TLSError(failure.reason) }
        plaintext += received.plaintext.readableBytesView
        (isEstablished, isAtEnd) = (isEstablished || received.isNewlyEstablished, received.isEnd)
        try write(Array(buffer: connection.takeOutput()))
    }
}
