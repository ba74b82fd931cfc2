internal import CoreTypes

/// Computes the cluster's time: the leader's clock, unless it is far from the median of all clocks.
///
/// Proposal timestamps never decrease. So if a leader's clock jumped a year ahead even briefly, `ctime` and `mtime` would
/// stand still for that year. To prevent that, every replica sends its clock to its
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

    /// The peer whose clock differs most from `own`, and by how much it is ahead.
    func farthest(from own: WallClockTime, now: Tick) -> (peer: ReplicaID, milliseconds: Int64)? {
        readings.map { (peer: $0.key, milliseconds: $0.value.time(at: now).rawValue &- own.rawValue) }
            .max { ($0.milliseconds.magnitude, $0.peer) < ($1.milliseconds.magnitude, $1.peer) }
    }

    /// The time to stamp a proposal with.
    func time(own: WallClockTime, now: Tick) -> WallClockTime {
        guard let common = common?.time(at: now) else { return own }
        return abs(own.rawValue - common.rawValue) <= Self.toleranceMilliseconds ? own : common
    }
}
