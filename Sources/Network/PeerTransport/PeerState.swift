internal import Clustering
import CoreTypes
import NIOCore

/// The transport's state for one peer.
final class PeerState {
    let replica: ReplicaID
    /// The address to dial. Nil for a peer that is not dialled, because it connected without being listed or has left
    /// the cluster.
    private(set) var address: PeerAddress?
    /// The peer's address in the local configuration.
    private let configured: PeerAddress?
    /// The peer's address in the cluster's server list.
    private(set) var listed: PeerAddress?
    /// The peer's other address, if the local configuration and the cluster's server list disagree. Connection attempts
    /// alternate between the two, because either may be the more recent one.
    private var spare: (address: PeerAddress, places: ResolvedAddresses)?
    /// The peer's most recently admitted connection, incoming or outgoing. It is kept until its end has been reported
    /// to the delegate.
    var connection: PeerConnection?
    /// The outgoing connection, while it is open.
    var dialled: PeerConnection?
    /// Whether a TCP connect is in progress.
    var isConnecting = false
    /// The number of connection attempts since the last stable connection. It determines the backoff.
    var failedCount = 0
    /// The timer for the next connection attempt.
    var redial: Scheduled<Void>?
    /// The addresses to which the peer's host name last resolved. Empty if the host is an IP address.
    var places = ResolvedAddresses()
    /// The IP address at which another peer reaches this one. It is tried once, because DNS may answer from an old cache.
    var hint: String?
    var isBeingLookedUp = false
    /// Whether the next connection attempt is waiting for the DNS lookup.
    var awaitsLookup = false
    /// Whether this process has yet to learn who answers at the peer's address.
    var awaitsFirstDial = true
    /// The `PeerInfo.runID` of the process that last answered at the peer's address.
    var reachedRun: UInt64?
    /// That of the last refused newcomer, until some process has answered there.
    var newcomerRun: UInt64?
    /// Those of the newcomers in whose stead the connected process answered, oldest first. They stay refused while it restarts.
    private(set) var copyRuns: [UInt64] = []

    private static let copyCountMax = 16

    init(replica: ReplicaID, address: PeerAddress?) {
        self.replica = replica
        self.address = address
        (configured, listed) = (address, address)
    }

    func move(to place: PeerAddress?) {
        (listed, address, places, failedCount) = (place, place, ResolvedAddresses(), 0)
        spare = place == nil || place == configured ? nil : configured.map { ($0, ResolvedAddresses()) }
    }

    /// The process that is connected as this peer.
    var holder: PeerInfo? { connection?.phase == .established ? connection?.facts : nil }

    func noteCopy(_ run: UInt64) { if run != 0 { copyRuns = copyRuns.suffix(Self.copyCountMax - 1) + [run] } }

    var hosts: [String] { [listed, configured].compactMap { $0?.host } }

    func turnToSpare() {
        guard let next = spare, let present = address, !isBeingLookedUp else { return }
        (spare, address, places) = ((present, places), next.address, next.places)
    }

    /// The delay before the next attempt. The backoff doubles with each failure. The delay is random between half and
    /// all of the backoff, so that peers do not dial in lockstep, and is at least `redialMillisecondsMin`.
    func redialMilliseconds(_ options: PeerTransportOptions, using random: inout some RandomNumberGenerator) -> Int {
        let doubled = options.redialMillisecondsMin << min(failedCount, 16)
        let most = min(doubled, options.redialMillisecondsMax)
        return max(options.redialMillisecondsMin, Int.random(in: (most / 2)...most, using: &random))
    }
}

/// A transport's counters since it was created.
package struct PeerTransportCounters: Hashable, Sendable {
    /// The connections that were established, and those of them that have ended.
    package var connected: UInt64 = 0
    package var disconnected: UInt64 = 0
    /// The connections that ended before they were established.
    package var refused: UInt64 = 0
    /// The connections closed because the peer did not read, and those closed because it sent invalid data.
    package var overflowed: UInt64 = 0
    package var faulty: UInt64 = 0
    package var sentFrames: UInt64 = 0
    package var sentByteCount: UInt64 = 0
    package var receivedFrames: UInt64 = 0
    package var receivedByteCount: UInt64 = 0
    /// The messages that `send` dropped because the peer was not connected or its queue was full.
    package var droppedFrames: UInt64 = 0

    package init() {}
}
