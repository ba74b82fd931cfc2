internal import ZooKeeperWire

/// Finds the busiest sessions, users, addresses and paths of the last 10 to 20 seconds.
///
/// Every large or slow request is recorded. The others are sampled, so most requests cost one decrement.
package final class UsageMeter {
    let sessions = UsageTable()
    package let users = UsageTable()
    let addresses = UsageTable()
    package let paths = UsageTable()
    @safe @exclusivity(unchecked) private var sampler = RequestSampler()
    private let slowNanoseconds: Int64
    private var periodStarts: (previous: Int64, current: Int64)

    private static var largeByteCount: Int { 16 << 10 }
    private static let periodNanoseconds: Int64 = 10_000_000_000

    /// - Parameter slowMilliseconds: the response time from which a request is logged, or 0 for none.
    init(slowMilliseconds: Int, now: Int64) {
        slowNanoseconds = slowMilliseconds > 0 ? Int64(slowMilliseconds) * 1_000_000 : .max
        periodStarts = (now, now)
    }

    /// Each table, with the name of its subject.
    package var tables: [(subject: String, table: UsageTable)] {
        [("session", sessions), ("user", users), ("address", addresses), ("path", paths)]
    }

    /// The length of the time that the tables cover.
    package func milliseconds(at now: Int64) -> Int { max(Int(now - periodStarts.previous) / 1_000_000, 1) }

    /// Called ten times a second.
    func passTime(_ now: Int64) {
        sampler.beginInterval()
        guard now - periodStarts.current >= Self.periodNanoseconds else { return }
        periodStarts = (periodStarts.current, now)
        for (_, table) in tables { table.beginPeriod() }
    }

    /// Returns the weight with which to `record` an answered request, or 0 to skip it.
    ///
    /// - Parameter waited: the nanoseconds from its arrival to the start of this event-loop iteration.
    @inline(__always)
    func weight(byteCount: Int, waited: Int64) -> Int {
        byteCount >= Self.largeByteCount || waited >= slowNanoseconds ? 1 : sampler.nextWeight()
    }

    @inline(never)
    func record(
        _ operation: OpCode, path: RawSpan, byteCount: Int, receivedAt: Int64, weight: Int,
        of connection: Connection
    ) {
        let nanoseconds = max(connection.gateway.host.nanoseconds - receivedAt, 0)
        let usage = Usage(requestCount: weight, byteCount: weight * byteCount, nanoseconds: weight * Int(nanoseconds))
        let names = ClientNames.of(connection)
        let (session, address) = (names.session, names.address)
        unsafe sessions.add(usage, to: session.span.bytes)
        unsafe addresses.add(usage, to: address.span.bytes)
        for user in names.users { unsafe users.add(usage, to: user.span.bytes) }
        if path.byteCount > 0 { paths.add(usage, to: path) }
        guard nanoseconds >= slowNanoseconds else { return }
        connection.gateway.log.slow(
            operation, path: path, byteCount: byteCount, nanoseconds: nanoseconds, connection)
    }
}
