internal import Clustering
import CoreTypes
import NIOCore

/// What a transport keeps for one peer.
final class PeerState {
    let replica: ReplicaID
    /// Nil for one that is not looked for: it came by itself, or has left the cluster.
    private(set) var address: PeerAddress?
    /// Where the configuration has it.
    private let configured: PeerAddress?
    /// Where the cluster's list has it.
    private(set) var listed: PeerAddress?
    /// Where those two differ, they are tried in turn: either may be the newer one.
    private var spare: (address: PeerAddress, places: PeerPlaces)?
    /// The connection that was welcomed last, until its end was reported.
    var connection: PeerConnection?
    /// The connection that this side dialled, until it ended.
    var dialled: PeerConnection?
    /// An attempt is under way that has no connection yet.
    var isConnecting = false
    /// Attempts since the last connection that lasted.
    var failedCount = 0
    /// The next attempt.
    var redial: Scheduled<Void>?
    /// Where its name was last found; nothing for an address that is none.
    var places = PeerPlaces()
    var isBeingLookedUp = false
    /// The next attempt begins when its name is found.
    var awaitsPlace = false

    init(replica: ReplicaID, address: PeerAddress?) {
        self.replica = replica
        self.address = address
        (configured, listed) = (address, address)
    }

    func move(to place: PeerAddress?) {
        (listed, address, places, failedCount) = (place, place, PeerPlaces(), 0)
        spare = place == nil || place == configured ? nil : configured.map { ($0, PeerPlaces()) }
    }

    var hosts: [String] { [listed, configured].compactMap { $0?.host } }

    func turnToSpare() {
        guard let next = spare, let present = address, !isBeingLookedUp else { return }
        (spare, address, places) = ((present, places), next.address, next.places)
    }

    /// Milliseconds until the next attempt: doubled each time, and between half and all of that, so that peers do not
    /// dial in step; never less than the least.
    func redialMilliseconds(_ options: PeerTransportOptions, using random: inout some RandomNumberGenerator) -> Int {
        let doubled = options.redialMillisecondsMin << min(failedCount, 16)
        let most = min(doubled, options.redialMillisecondsMax)
        return max(options.redialMillisecondsMin, Int.random(in: (most / 2)...most, using: &random))
    }
}

/// What a transport did since it was made.
package struct PeerTransportCounters: Hashable, Sendable {
    /// Connections that were welcomed, and those of them that ended.
    package var connected: UInt64 = 0
    package var disconnected: UInt64 = 0
    /// Connections that ended before they were welcomed.
    package var refused: UInt64 = 0
    /// Connections closed because the peer did not read, and those closed because of what it sent.
    package var overflowed: UInt64 = 0
    package var faulty: UInt64 = 0
    package var sentFrames: UInt64 = 0
    package var sentByteCount: UInt64 = 0
    package var receivedFrames: UInt64 = 0
    package var receivedByteCount: UInt64 = 0
    /// Bodies given to `send` for a peer that was not connected.
    package var droppedFrames: UInt64 = 0

    package init() {}
}
