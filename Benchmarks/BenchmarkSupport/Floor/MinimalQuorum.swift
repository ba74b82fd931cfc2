/// The minimum work that a leader and one follower must do for an unbatched write.
///
/// Three threads block on loopback TCP. The leader forwards the request, both replicas write and sync it concurrently,
/// and the leader replies after the follower's acknowledgement. There is no third replica, no protocol and no log
/// thread.
enum MinimalQuorum {
    /// Returns the latencies from request to response.
    static func measure(directory: String, nanoseconds: UInt64, delays: AddedDelays) throws -> LatencyHistogram {
        let delay = UInt64(delays.syncMicroseconds) * 1000
        func writer(_ replica: String) throws -> () throws -> Void {
            let (log, timer) = (try MinimalLog(path: "\(directory)/bare-\(replica)"), try PreciseTimer())
            return {
                if delay > 0 { timer.wait(until: monotonicNanoseconds() + delay) }
                try log.write()
            }
        }
        let writeOnLeader = try writer("leader")
        let follower = try LoopbackLink(delayMicroseconds: delays.linkMicroseconds, work: writer("follower"))
        let leader = try LoopbackLink { try follower.roundTrip(meanwhile: writeOnLeader) }
        return try leader.measure(nanoseconds: nanoseconds)
    }
}
