import NIOCore
import NIOPosix
import PosixIO
import SystemPackage

/// Sends requests to the server that runs on a local data directory.
package enum ControlClient {
    /// The server could not be reached, or did not respond.
    package struct NoServer: Error {
        package var reason: String
    }

    /// Sends a request and waits for the response, without a timeout.
    ///
    /// - Throws: `NoServer` if no server runs on the directory, or if it closes the connection before responding.
    package static func ask(_ request: ControlMessage, in dataDirectory: String) async throws(NoServer)
        -> ControlMessage
    {
        do {
            return try await download(request, in: dataDirectory) { _ in }
        } catch {
            throw error as? NoServer ?? NoServer(reason: "\(error)")
        }
    }

    /// Like `ask`, and passes the response's body to `consume` in chunks. A slow consumer slows the server's sending.
    ///
    /// - Throws: the error of `consume`; `NoServer` also if the body is truncated.
    package static func download(
        _ request: ControlMessage, in dataDirectory: String, consume: ([UInt8]) throws -> Void
    ) async throws -> ControlMessage {
        try await connect(to: dataDirectory, sending: request).executeThenClose { inbound in
            var (chunks, start) = (inbound.makeAsyncIterator(), [UInt8]())
            var end: Int?
            while end == nil, start.count <= ControlMessage.byteCountMax, let chunk = try? await chunks.next() {
                start += chunk.readableBytesView
                end = start.firstRange(of: "\n\n".utf8)?.upperBound
            }
            guard let end, let message = ControlMessage(String(decoding: start[..<end], as: UTF8.self)) else {
                throw NoServer(reason: "the server closed the connection before it responded")
            }
            guard let total = message.bodyByteCount else { return message }
            var count = start.count - end
            try consume(Array(start[end...]))
            while count < total, let chunk = try? await chunks.next() {
                count += chunk.readableBytes
                try consume(Array(buffer: chunk))
            }
            guard count == total else {
                throw NoServer(reason: "the server closed the connection after \(count) of \(total) bytes")
            }
            return message
        }
    }

    private static func connect(to dataDirectory: String, sending request: ControlMessage) async throws(NoServer)
        -> NIOAsyncChannel<ByteBuffer, Never>
    {
        do {
            let address = try ControlAddress(in: dataDirectory, isMade: false)
            defer { withExtendedLifetime(address) {} }
            let connection = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(unixDomainSocketPath: address.socketPath) { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try NIOAsyncChannel<ByteBuffer, Never>(wrappingChannelSynchronously: channel)
                    }
                }
            // A failed write closes the connection, which the reader reports.
            connection.channel.writeAndFlush(ByteBuffer(string: request.text), promise: nil)
            return connection
        } catch {
            let errno = (error as? IOError).map { Errno(rawValue: $0.errnoCode) } ?? (error as? FileError)?.errno
            throw NoServer(reason: errno.map { "\($0)" } ?? "\(error)")
        }
    }
}
