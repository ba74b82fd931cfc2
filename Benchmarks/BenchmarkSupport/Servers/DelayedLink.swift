import Glibc
import Synchronization

/// A loopback TCP relay that delays all bytes by the same time, like a long link. It needs no privileges.
///
/// Each direction of each connection has a thread, which exits when either end closes.
final class DelayedLink {
    /// The limit on the bytes in transit in one direction, like a TCP window.
    private static let windowByteCount = 16 << 20

    /// The delay in one direction, which the threads share.
    private final class Delay: Sendable {
        let nanoseconds = Atomic<UInt64>(0)
    }

    private let listener: Listener
    private let delay = Delay()
    /// Exits when the listener is shut down.
    private let acceptor: WorkerThread<Void>

    var port: UInt16 { listener.port }

    /// Relays from `port`, or from a free port if it is 0, to the port `target`.
    init(port: UInt16 = 0, to target: UInt16, roundTripMicroseconds: Int) throws {
        listener = try Listener(port: port)
        acceptor = try WorkerThread { [listener, delay] in
            while let accepted = try? listener.accept() {
                // If the target is down, the accepted connection closes and its server retries.
                guard let onward = try? Socket(connectingTo: ServerAddress(port: target)) else { continue }
                try WorkerThread { try Self.forward(accepted, to: onward, delay) }.detach()
                try WorkerThread { try Self.forward(onward, to: accepted, delay) }.detach()
            }
        }
        setRoundTrip(microseconds: roundTripMicroseconds)
    }

    func setRoundTrip(microseconds: Int) { delay.nanoseconds.store(UInt64(microseconds) * 500, ordering: .relaxed) }

    deinit { shutdown(listener.descriptor, Int32(SHUT_RDWR)) }

    private static func forward(_ source: Socket, to target: Socket, _ delay: Delay) throws {
        defer { target.shutDown() }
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
                    let dueAt = monotonicNanoseconds() + delay.nanoseconds.load(ordering: .relaxed)
                    transit.append((dueAt, Array(buffer[..<got])))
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
