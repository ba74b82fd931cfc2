package import NIOCore
internal import SystemPackage

/// Fails a connection whose other end no longer acknowledges data or keep-alive probes.
///
/// The kernel must not time out first. Behind a blackhole route it then fails `read` with EINVAL, on which SwiftNIO stops
/// the process.
package struct LinkWatchdog {
    /// The start of Linux's `tcp_info`.
    private struct TCPInfo {
        let words: SIMD16<UInt32>

        /// `tcpi_retransmits` and `tcpi_backoff`, which also counts probes of a full window. Progress resets both.
        var retryCount: Int { Int((words[0].littleEndian >> 16) & 255) + Int(words[1].littleEndian & 255) }
        /// `tcpi_last_data_recv` and `tcpi_last_ack_recv`.
        var silentMilliseconds: Int { Int(min(words[13], words[14])) }
    }

    let millisecondsMax: Int
    private var retryCount = 0
    private var stuckMilliseconds = 0

    private static let intervalMilliseconds = 500
    private static let userTimeout = NIOBSDSocket.Option(rawValue: 18)

    init(millisecondsMax: Int) { self.millisecondsMax = millisecondsMax }

    /// Makes the kernel's timeout (`TCP_USER_TIMEOUT`) much longer than the caller's. Accepted sockets inherit it.
    package static func postponeKernelTimeout(of channel: any Channel, beyondMilliseconds own: Int) throws {
        try channel.syncOptions?
            .setOption(.tcpOption(userTimeout), value: Int(Int32(clamping: own + 900_000)))
    }

    /// Checks the channel until it is closed.
    func watch(_ channel: any Channel) {
        guard let socket = channel as? any SocketOptionProvider else { return }
        channel.eventLoop.scheduleTask(in: .milliseconds(Int64(Self.intervalMilliseconds))) {
            socket.unsafeGetSocketOption(level: .tcp, name: .tcp_info).map(TCPInfo.init).whenSuccess { state in
                var next = self
                guard channel.isActive, next.isDead(state) else { return next.watch(channel) }
                // Otherwise the kernel would go on retransmitting after the close.
                try? channel.syncOptions?.setOption(.tcpOption(Self.userTimeout), value: 1_000)
                channel.pipeline.fireErrorCaught(
                    IOError(errnoCode: Errno.timedOut.rawValue, reason: "no acknowledgement"))
                channel.close(promise: nil)
            }
        }
    }

    private mutating func isDead(_ state: TCPInfo) -> Bool {
        stuckMilliseconds = state.retryCount >= max(retryCount, 1) ? stuckMilliseconds + Self.intervalMilliseconds : 0
        retryCount = state.retryCount
        return max(state.silentMilliseconds, stuckMilliseconds) > millisecondsMax
    }
}
