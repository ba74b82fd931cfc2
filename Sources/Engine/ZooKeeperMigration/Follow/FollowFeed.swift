package import CoreTypes
internal import DirectoryTools
internal import PosixIO
package import ReplicaDirectory
internal import Synchronization
internal import SystemPackage

/// The bounded queue between the thread that receives ZooKeeper's history and the thread that applies it.
package final class FollowFeed: Sendable {
    enum Event: Sendable {
        /// Replaces the copy. The directory keeps a temporary file alive.
        case snapshot(FilePath, Zxid, ScratchDirectory)
        /// The next committed transaction.
        case transaction(ZooKeeperLog.Record)
        /// The preceding events give an exact state, which includes all earlier epochs.
        case synced(epoch: UInt64, ZooKeeperQuorum?)
        /// The znodes whose `pzxid` is one of `Status.unlistedCloses`, with that zxid.
        case parents([[UInt8]: Zxid], ofCloses: Set<Zxid>)
        /// Ends the import.
        case failure(EngineError)

        /// An estimate of its memory.
        var byteCount: Int { if case .transaction(let record) = self { record.bytes.count + 96 } else { 0 } }
    }

    package struct Status: Sendable {
        package enum Phase: String, Sendable { case disconnected, syncing, loading, following }

        package var link = Phase.disconnected
        /// The leader's address or the followed directory. If there is no connection, the reason.
        package var detail = "starting"
        /// Whether the copy is being read or rebuilt.
        package var isLoading = false
        package var zxid = Zxid.zero
        package var znodeCount: UInt64 = 0
        package var digest = ZooKeeperDigest.Verdict.none
        package var snapshotCount = 0
        package var storeByteCount = 0
        /// The transactions that closed a session during a leader's snapshot, and do not list its ephemeral znodes.
        package var unlistedCloses: Set<Zxid> = []
        /// The zxid that a standalone server has last reported.
        package var reportedZxid = Zxid.zero
        /// The transactions that were received but not applied.
        package var pendingCount = 0
        var pendingByteCount = 0
        var pendingSince: Tick?
        /// How much longer the last transaction took to arrive than the fastest one.
        var transitMilliseconds: UInt64 = 0

        package var phase: Phase { isLoading ? .loading : link }

        package var lagMilliseconds: UInt64 {
            transitMilliseconds + (pendingSince.map { MonotonicClock.tick.rawValue - $0.rawValue } ?? 0)
        }
    }

    private struct State {
        var events: [Event] = []
        var queuedSince: Tick?
        var status = Status()
    }

    package let byteCountMax: Int
    private let state = Mutex(State())

    package init(byteCountMax: Int) { self.byteCountMax = byteCountMax }

    package var status: Status { state.withLock { $0.status } }
    package var isFull: Bool { status.pendingByteCount > byteCountMax }

    package func update(_ body: (inout Status) -> Void) { state.withLock { body(&$0.status) } }

    package func fail(_ error: EngineError) { push([.failure(error)]) }

    func push(_ events: [Event]) {
        state.withLock { state in
            if case .snapshot? = events.first { state.status.isLoading = true }
            state.events += events
            state.queuedSince = state.queuedSince ?? MonotonicClock.tick
            state.status.pendingSince = state.status.pendingSince ?? state.queuedSince
            Self.count(events, sign: 1, in: &state.status)
        }
    }

    /// Passes all queued events to `body`. They count as pending until it returns.
    func drain<Failure>(_ body: ([Event]) throws(Failure) -> Void) throws(Failure) {
        let events = state.withLock { state in
            state.queuedSince = nil
            return exchange(&state.events, with: [])
        }
        try body(events)
        state.withLock { state in
            state.status.pendingSince = state.queuedSince
            Self.count(events, sign: -1, in: &state.status)
        }
    }

    private static func count(_ events: [Event], sign: Int, in status: inout Status) {
        for event in events where event.byteCount > 0 {
            status.pendingCount += sign
            status.pendingByteCount += sign * event.byteCount
        }
    }
}
