import CoreTypes
import ReplicaEngine
import ZooKeeperWire

/// Keeps the session alive, and keeps the client from relying on a session that may expire or on data that is too stale.
extension ClientConnection {
    /// Records client activity, which keeps its session alive.
    ///
    /// - Parameter isTraffic: false if the activity must not cost other connections their fast paths.
    @inline(__always)
    func heardFromClient(isTraffic: Bool = true) {
        lastContactAt = server.now
        if isTraffic { server.noteTraffic(from: attachment) }
        if let lease { engine.touch(lease, at: server.nowTick) }
    }

    /// Closes the connection if this server's data is too stale for its session.
    func closeIfStale() {
        guard lease != nil, engine.isTooStale(forTimeoutMilliseconds: machine.timeoutMilliseconds, at: server.nowTick)
        else { return }
        let age = engine.unconfirmedMilliseconds(at: server.nowTick) ?? 0
        cutOff("this server's data is \(age) ms stale, more than a third of the session timeout")
    }

    /// Whether the lease allows sending to the client now. If not, the server tries again at its next tick.
    @inline(__always)
    func mayWrite() -> Bool {
        guard let lease, lease.verdict(at: server.nowTick) != .send else { return true }
        if !isWithheld { server.withheld.append(self) }
        isWithheld = true
        return false
    }

    func retryWithheldOutput() {
        isWithheld = false
        checkUnreadReplies()
        guard lease?.verdict(at: server.nowTick) == .close else { return server.mark(self) }
        cutOff("the session may expire, because the client is silent or no leader confirms its activity")
    }
}

extension Tick {
    init(nanoseconds: Int64) { self.init(rawValue: UInt64(nanoseconds / 1_000_000)) }
}
