/// A connection that sends the requests of a workload file in one server's protocol, and validates the replies.
protocol MixConnection: AnyObject {
    var descriptor: Int32 { get }
    var inFlightCount: Int { get }
    var notificationCount: UInt64 { get }

    /// Queues a request. A multi takes its remaining sets from `source`.
    func enqueue(_ request: MixRequest, from source: inout MixSource) throws
    /// Sends the queued requests, and returns false if the socket did not accept all of them.
    func flush() throws -> Bool
    /// Reads from the socket, which must be readable, and calls `body` with each request that was answered.
    func receive(_ body: (MixRequest) -> Void) throws
    /// Queues a message that keeps an idle session alive.
    func ping()
    func close() throws
}
