/// The connections of one `LoadWorker`. They choose and encode requests, and validate the replies.
protocol Traffic: AnyObject {
    /// The socket of each connection. The methods take an index into this array.
    var descriptors: [Int32] { get }

    /// Sends up to `wanted` requests, after any bytes that the socket has not accepted yet.
    ///
    /// - Parameter dueAt: the scheduled time of each of these requests, or nil to measure its latency from now.
    /// - Returns: the number of requests, and whether the socket has accepted all bytes.
    func send(_ wanted: Int, on index: Int, dueAt: (Int) -> UInt64?) throws -> (count: Int, isFlushed: Bool)
    /// Reads from a readable socket, and records the latency of each reply.
    func receive(on index: Int, into result: inout LoadResult) throws -> Replies
    /// Queues a ping on each connection that needs one, and returns those connections.
    func ping(at now: UInt64) -> [Int]
    /// Adds the totals that the connections have kept themselves.
    func addTotals(to result: inout LoadResult)
}

extension Traffic {
    func ping(at now: UInt64) -> [Int] { [] }
    func addTotals(to result: inout LoadResult) {}
}

/// The replies of one read from a socket.
struct Replies {
    var count = 0
    /// Set if there are replies.
    var receivedAt: UInt64 = 0
    /// Whether OpenSSL may hold more data, which epoll will not report.
    var mayContinue = false
}
