import CoreTypes
import Glibc
import NIOCore
import Synchronization
import ZooKeeperServer

/// Reports readiness and status to systemd, and feeds its watchdog, with the protocol of sd_notify(3).
///
/// The reports come from the event loop that drives the engine, so they stop if that loop hangs.
final class ServiceManager: Sendable {
    private struct State {
        var server: RunningServer?
        var reportCount: Int64 = 0
        var isReady = false
        var isStopping = false
    }

    private let address: sockaddr_un
    private let addressByteCount: socklen_t
    /// Opened in advance, because clients may later use up the process's descriptors.
    private let descriptor: Int32
    private let watchdogMicroseconds: UInt64?
    private let state = Mutex(State())

    private static let intervalMilliseconds: Int64 = 250
    /// A server that waits for its peers counts as started after this long, because they may be started only then.
    private static let patienceMilliseconds: Int64 = 5_000
    private static let yearMicroseconds: UInt64 = 365 * 86_400 * 1_000_000

    /// Fails if no service manager listens.
    init?() {
        guard var path = getenv("NOTIFY_SOCKET").map({ Array(String(cString: $0).utf8) }) else { return nil }
        var address = sockaddr_un()
        guard (1...MemoryLayout.size(ofValue: address.sun_path)).contains(path.count) else { return nil }
        if path[0] == UInt8(ascii: "@") { path[0] = 0 }
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
        self.address = address
        addressByteCount = socklen_t(MemoryLayout<sa_family_t>.size + path.count)
        descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
        watchdogMicroseconds = getenv("WATCHDOG_USEC").flatMap { UInt64(String(cString: $0)) }
    }

    deinit { close(descriptor) }

    /// Reports periodically until the task is cancelled.
    func start(on eventLoop: any EventLoop) -> RepeatedTask {
        eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(Self.intervalMilliseconds)) { _ in
            self.report()
        }
    }

    func noteServing(_ server: RunningServer) { state.withLock { $0.server = server } }

    /// Suspends the watchdog until the next report, because a replay or a rebuild blocks the event loop for as long as it
    /// takes.
    func noteOpening() {
        let fields = ["STATUS=opening the data directory"] + watchdogFields(Self.yearMicroseconds)
        for _ in 0..<100 {
            if send(fields) || errno != EAGAIN { return }
            usleep(10_000)
        }
    }

    func noteStopping() {
        state.withLock { ($0.server, $0.isStopping) = (nil, true) }
        send(["STOPPING=1", "STATUS=stopping"])
    }

    private func report() {
        state.withLock { state in
            guard !state.isStopping else { return }
            let outage = state.server.map(\.outage) ?? "waiting for the other servers or for DNS; see the server log"
            let becomesReady =
                !state.isReady
                && (outage == nil || state.reportCount * Self.intervalMilliseconds >= Self.patienceMilliseconds)
            let status = "STATUS=" + (outage.map { "not ready: \($0.printable())" } ?? "serving")
            let isSent = send([status] + watchdogFields(watchdogMicroseconds ?? 0) + (becomesReady ? ["READY=1"] : []))
            if becomesReady { state.isReady = isSent }
            state.reportCount += 1
        }
    }

    private func watchdogFields(_ microseconds: UInt64) -> [String] {
        watchdogMicroseconds == nil ? [] : ["WATCHDOG=1", "WATCHDOG_USEC=\(microseconds)"]
    }

    @discardableResult
    private func send(_ fields: [String]) -> Bool {
        let bytes = Array(fields.joined(separator: "\n").utf8)
        return withUnsafePointer(to: address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL), $0, addressByteCount) == bytes.count
            }
        }
    }
}
