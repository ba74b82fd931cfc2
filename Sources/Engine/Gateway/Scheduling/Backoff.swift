/// Slows heavy clients down for a while after they have delayed another client's write. Times are in nanoseconds.
///
/// Taking turns does not protect a write. It waits for all earlier writes to be applied, and it passes through several
/// threads, each of which needs a free CPU. So during a backoff, heavy clients get a short queue and regular pauses.
struct Backoff {
    /// About the lowest recent latency of a single write. Nil before the first one.
    private var baseLatency: Int64?
    private var end: Int64 = 0

    private static let duration: Int64 = 10_000_000_000
    /// The pause is long enough for a virtual CPU to go idle, and so to stop using the host's CPU quota.
    private static let cycle: (work: Int64, pause: Int64) = (8_000_000, 4_000_000)

    /// - Parameter wasContended: whether a heavy client was active while the write was in flight.
    mutating func noteWrite(latency: Int64, wasContended: Bool, at now: Int64) {
        let base = baseLatency ?? latency
        baseLatency = min(latency, base + base / 64 + 1)
        if wasContended, latency > max(6 * base, 2_000_000) { end = now + Self.duration }
    }

    /// The number of writes that one connection may have in flight. It grows with the latency of the disk and the
    /// network, so that the heavy client's rate does not depend on those.
    func writeCountMax(at now: Int64) -> Int {
        now < end ? max(Self.writeCountMin, Int((baseLatency ?? 0) / 5_000)) : .max
    }

    static let writeCountMin = 64

    /// When a connection that has used its share may continue; nil if it need not pause.
    func pauseEnd(at now: Int64) -> Int64? {
        let left = Self.cycle.work + Self.cycle.pause - now % (Self.cycle.work + Self.cycle.pause)
        return now < end && left <= Self.cycle.pause ? now + left : nil
    }
}
