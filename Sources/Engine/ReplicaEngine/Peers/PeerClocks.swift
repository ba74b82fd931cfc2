internal import Consensus
internal import CoreTypes
internal import PeerWire

/// Computes the cluster's time: the leader's clock, unless it is far from the median of all clocks.
///
/// Proposal timestamps never decrease. So if a leader's clock jumped a year ahead even briefly, replicated time would
/// stand still for that year, and no TTL znode would expire. To prevent that, every replica sends its clock to its
/// peers once a second. With an even number of clocks, the lower median is used, because time that lags can still catch
/// up.
struct PeerClocks {
    /// A clock's value at a tick, from which later values are extrapolated.
    private struct Reading {
        var time: WallClockTime
        var tick: Tick

        func time(at now: Tick) -> WallClockTime {
            WallClockTime(rawValue: time.rawValue + Int64(now.rawValue - min(now.rawValue, tick.rawValue)))
        }
    }

    /// When to send the local clock to the peers again.
    var nextTick = Tick(rawValue: 0)
    private var readings: [ReplicaID: Reading] = [:]
    /// The median of all clocks; nil while no peer's clock is known.
    private var common: Reading?

    static let periodMilliseconds: UInt64 = 1_000
    /// How long a new leader waits for its peers' clocks.
    static let waitMilliseconds: UInt64 = 2 * periodMilliseconds
    /// Synchronized clocks differ by much less than this.
    static let toleranceMilliseconds: Int64 = 10_000
    /// Older readings are ignored.
    private static let readingMillisecondsMax: UInt64 = 60_000

    /// Whether no peer's clock is known.
    var isAlone: Bool { common == nil }

    /// Records a peer's clock.
    mutating func heard(_ time: WallClockTime, of replica: ReplicaID, own: WallClockTime, now: Tick) {
        readings[replica] = Reading(time: time, tick: now)
        compare(own: own, now: now)
    }

    /// Recomputes the median of the clocks.
    mutating func compare(own: WallClockTime, now: Tick) {
        readings = readings.filter { now < $0.value.tick.adding(milliseconds: Self.readingMillisecondsMax) }
        let times = (readings.values.map { $0.time(at: now) } + [own]).sorted()
        common = readings.isEmpty ? nil : Reading(time: times[(times.count - 1) / 2], tick: now)
    }

    /// The time to stamp a proposal with.
    func time(own: WallClockTime, now: Tick) -> WallClockTime {
        guard let common = common?.time(at: now) else { return own }
        return abs(own.rawValue - common.rawValue) <= Self.toleranceMilliseconds ? own : common
    }
}

extension ReplicaEngine {
    /// The time that the replicas roughly agree on.
    func clusterTime() -> WallClockTime {
        let own = wallClock()
        // A new leader may not have received its peers' clocks yet, and its own could be far ahead. So it briefly uses
        // no time later than the last proposal's timestamp. At worst, replicated time pauses during that wait.
        let isWaiting =
            clocks.isAlone && now < leadingSince.adding(milliseconds: PeerClocks.waitMilliseconds) && lastStamp > .zero
            && newestMembership.quorumCount > 1
        return isWaiting ? min(own, lastStamp) : clocks.time(own: own, now: now)
    }

    /// Sends the wall clock to all members, once a second.
    func reportClock() {
        guard now >= clocks.nextTick else { return }
        clocks.nextTick = now.adding(milliseconds: PeerClocks.periodMilliseconds)
        clocks.compare(own: wallClock(), now: now)
        for member in members where member.identity.replica != options.replica {
            reportClock(to: member.identity.replica)
        }
    }

    /// Sends this replica's wall clock to a peer. For compatibility, the time takes the place of a session ID in a
    /// `touches` message, which normally reports active sessions. Version 0.1 finds no session with that ID, and
    /// ignores it.
    func reportClock(to replica: ReplicaID) {
        let payload = scratch
        payload.removeAll()
        payload.append(littleEndian: UInt64(max(wallClock().rawValue, 0)))
        links.send(.touches(count: 1), payload: payload.bytes, to: replica)
    }

    /// The lowest possible session ID, because the highest byte is the nonzero number of the replica that opened the
    /// session. A lower value in a `touches` message is a wall-clock time.
    static let sessionNumberMin: UInt64 = 1 << 56
}
