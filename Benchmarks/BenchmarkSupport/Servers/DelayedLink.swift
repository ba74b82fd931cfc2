import Glibc

/// A loopback TCP relay that delays all bytes by a fixed time, like a long link. It needs no privileges.
///
/// Each direction of each connection has a thread, which exits when either end closes.
final class DelayedLink {
    /// The two sockets of a relayed connection. They close when both threads have exited.
    private final class Pair {
        let accepted: Socket
        let onward: Socket

        init(_ accepted: consuming Socket, _ onward: consuming Socket) {
            self.accepted = accepted
            self.onward = onward
        }
    }

    /// The limit on the bytes in transit in one direction, like a TCP window.
    private static let windowByteCount = 16 << 20

    let port: UInt16
    private let listener: Int32
    private var acceptor: WorkerThread?

    /// Relays from `port`, or from a free port if it is 0, to the port `target`.
    init(port: UInt16 = 0, to target: UInt16, roundTripMicroseconds: Int) throws {
        let opened = try Listener.open(port: port)
        (listener, self.port) = opened
        acceptor = try WorkerThread {
            while true {
                let descriptor = accept(opened.descriptor, nil, nil)
                if descriptor < 0 && (errno == EINTR || errno == ECONNABORTED) { continue }
                if descriptor < 0 { return }
                _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
                // If the target is down, the accepted connection closes and its server retries.
                try? Self.relay(descriptor, to: target, nanoseconds: UInt64(roundTripMicroseconds) * 500)
            }
        }
    }

    deinit {
        shutdown(listener, Int32(SHUT_RDWR))
        acceptor?.join()
        close(listener)
    }

    private static func relay(_ descriptor: Int32, to target: UInt16, nanoseconds: UInt64) throws {
        Socket.disableDelay(descriptor)
        let accepted = Socket(adopting: descriptor)
        let onward = try Socket(connectingTo: ServerAddress(host: "127.0.0.1", port: target))
        let pair = Pair(accepted, onward)
        try WorkerThread { try? forward(pair.accepted, to: pair.onward, nanoseconds) }.detach()
        try WorkerThread { try? forward(pair.onward, to: pair.accepted, nanoseconds) }.detach()
    }

    private static func forward(_ source: borrowing Socket, to target: borrowing Socket, _ delay: UInt64) throws {
        let descriptor = target.descriptor
        defer { shutdown(descriptor, Int32(SHUT_RDWR)) }
        let timer = try PreciseTimer()
        var buffer = [UInt8](repeating: 0, count: 1 << 18)
        var transit: ArraySlice<(dueAt: UInt64, bytes: [UInt8])> = []
        var (byteCount, isOpen) = (0, true)
        while isOpen || !transit.isEmpty {
            let reads = isOpen && byteCount < windowByteCount
            if timer.wait(until: transit.first?.dueAt, or: reads ? source.descriptor : -1) {
                let got = recv(source.descriptor, &buffer, buffer.count, 0)
                isOpen = got > 0
                if isOpen {
                    transit.append((monotonicNanoseconds() + delay, Array(buffer[..<got])))
                    byteCount += got
                }
            }
            while let first = transit.first, first.dueAt <= monotonicNanoseconds() {
                try target.sendAll(first.bytes)
                byteCount -= first.bytes.count
                transit.removeFirst()
            }
        }
    }
}
