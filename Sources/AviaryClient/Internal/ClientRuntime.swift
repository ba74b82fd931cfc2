package import AviaryCommon
package import CoreTypes
internal import NIOCore

/// The event loop and the network of one session. Its timers and `execute` run on that loop, in order.
package protocol ClientRuntime: LibraryRuntime {
    /// Whether the program's tasks continue while the loop is blocked.
    var runsTasksOffLoop: Bool { get }

    /// Any thread may call it.
    func execute(_ body: @escaping @Sendable () -> Void)
    /// Runs blocking work off the loop.
    func offload(_ body: @escaping @Sendable () -> Void)
    /// Later calls `opened` or `dialFailed` of the session.
    func dial(_ server: ServerAddress, timeoutMilliseconds: Int64, for session: SessionMachine)
    /// Called after each connection that has failed.
    func reloadKeys()
}

/// An open connection to a server.
package protocol ServerChannel: AnyObject, Sendable {
    /// Empties the builder before it sends, because a failing write can deliver replies, which cause more requests.
    func write(emptying frames: ByteBuilder)
    func close()
}

extension ClientRuntime {
    var now: NIODeadline { .uptimeNanoseconds(UInt64(nanoseconds)) }

    func schedule(in delay: TimeAmount, _ body: @escaping @Sendable () -> Void) {
        schedule(afterNanoseconds: max(delay.nanoseconds, 0), body)
    }
}
