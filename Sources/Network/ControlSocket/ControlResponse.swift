import NIOCore
import NIOPosix
package import PosixIO

/// A server's message, and optionally a file whose bytes follow it.
package struct ControlResponse: Sendable {
    package let message: ControlMessage
    package let body: (any File)?

    package init(_ message: ControlMessage) {
        self.message = message
        body = nil
    }

    /// - Parameter body: a file of `byteCount` bytes that no longer changes.
    package init(_ fields: [(name: String, value: String)], body: any File, byteCount: UInt64) {
        message = ControlMessage(fields + [("body", "\(byteCount)")])
        self.body = body
    }
}

/// Sends the responses of one listener. A body is read off the event loop, one chunk after the previous one was written.
///
/// Thread: the listener's event loop.
final class ResponseSender {
    private var transfers: [ObjectIdentifier: (channel: any Channel, ended: EventLoopPromise<Void>)] = [:]
    private var isStopped = false

    private static let chunkByteCount = 256 * 1_024
    /// An open file keeps its disk space after it was removed, so a stalled client must not hold it forever.
    private static let stallTimeout = TimeAmount.minutes(10)

    /// Closes the connection afterwards. The client may have disconnected already.
    func send(_ response: ControlResponse, on channel: any Channel) {
        let written = channel.writeAndFlush(ByteBuffer(string: response.message.text))
        guard let body = response.body, !isStopped else {
            return written.whenComplete { _ in channel.close(promise: nil) }
        }
        transfers[ObjectIdentifier(channel)] = (channel, channel.eventLoop.makePromise())
        send(body, from: 0, on: channel)
    }

    /// Cuts off the bodies in flight. The futures complete once no thread reads them.
    func stop() -> [EventLoopFuture<Void>] {
        isStopped = true
        return Array(transfers.values).map { transfer in
            transfer.channel.close(promise: nil)
            return transfer.ended.futureResult
        }
    }

    private func send(_ file: any File, from offset: UInt64, on channel: any Channel) {
        let timeout = channel.eventLoop.scheduleTask(in: Self.stallTimeout) { channel.close(promise: nil) }
        NIOThreadPool.singleton.runIfActive(eventLoop: channel.eventLoop) {
            ByteBuffer(bytes: try file.read(byteCountMax: ResponseSender.chunkByteCount, at: offset))
        }.flatMap { chunk in
            channel.writeAndFlush(chunk).map { chunk.readableBytes }
        }.assumeIsolated().whenComplete { [self] result in
            timeout.cancel()
            if let count = try? result.get(), count > 0 { return send(file, from: offset + UInt64(count), on: channel) }
            channel.close(promise: nil)
            transfers.removeValue(forKey: ObjectIdentifier(channel))?.ended.succeed()
        }
    }
}
