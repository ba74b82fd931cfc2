/// Why a connection takes no request now. A connection has at most one.
///
/// A wake-up only makes the connection examine its input again, so a needless one is harmless. If several reasons apply,
/// the connection waits for one after the other.
package enum Wait: String, CaseIterable, Sendable {
    /// New input waits for the peer messages of this turn, or for a lookahead that it shares with other connections.
    case newInput
    /// The connection is ready, and continues at the end of this turn.
    case turnEnd
    /// The connection is ready, and continues after the next poll and after those that were ready earlier.
    case poll

    /// The client has seen a zxid that this replica has not applied.
    case zxid
    /// The session is being opened or attached.
    case session
    /// Another thread is verifying the client's credentials.
    case login
    /// The connection sets many watches or has ended, and `HerdPacer` has no allowance left in this poll.
    case herd
    /// The connection's earlier requests are unanswered.
    case replies
    /// The client has not read its replies.
    case reader
    /// A rate limit or a full audit log holds back the next request. Reading continues, and pings overtake it.
    case throttle
    /// Another thread is reading the store pages that the next requests need.
    case pages
    /// Another thread is encoding one of this connection's replies.
    case largeRead

    /// The next request is a large read, and another one is in progress.
    case scanner
    /// The delivery of watch events has paused.
    case delivery
    /// The next request lists znodes of a large session that has ended.
    case cleanup
    /// The next request would make a transaction with priority conflict.
    case priority
    /// The connection has used its share during a pause of `Backoff`.
    case backoff
    /// The next request is a write for which the `WriteCredit` has no room.
    case writeQueue
    /// The next request or its reply is large, and the `MemoryBudget` has no room.
    case memory

    /// When a connection continues after its wake-up.
    enum Resumption { case atOnce, atTurnEnd, afterPoll }

    var resumption: Resumption {
        switch self {
        // The next delivery may pause again, so those that waited for this one must not wait any longer.
        case .newInput, .turnEnd, .poll, .zxid, .session, .scanner, .herd, .delivery, .writeQueue, .memory: .atOnce
        case .login, .replies, .throttle, .pages: .atTurnEnd
        case .reader, .largeRead, .cleanup, .priority, .backoff: .afterPoll
        }
    }

    /// Whether the connections wait for one event together. Otherwise each is woken individually.
    var isShared: Bool {
        switch self {
        case .zxid, .scanner, .herd, .delivery, .cleanup, .priority, .backoff, .writeQueue, .memory: true
        case .newInput, .turnEnd, .poll, .session, .login, .replies, .reader, .throttle, .pages, .largeRead: false
        }
    }

    /// Whether the socket is read at most a little further meanwhile, so that TCP flow control slows the client.
    var holdsReading: Bool { self != .newInput && self != .throttle }

    /// Whether the wait lasts as long as the disk or other clients make it, so that `ReadAhead` applies.
    var isForCapacity: Bool { self == .writeQueue || self == .memory || self == .replies }

    /// Whether the connection waits for the server's own work. Its pings wait too, so the server keeps its session alive.
    var isDelayByServer: Bool {
        switch self {
        case .poll, .pages, .largeRead, .scanner, .herd, .delivery, .cleanup, .priority, .backoff, .writeQueue, .memory:
            true
        case .newInput, .turnEnd, .zxid, .session, .login, .replies, .reader, .throttle: false
        }
    }
}
