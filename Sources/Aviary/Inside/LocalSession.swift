internal import CoreTypes
internal import DequeModule
internal import PosixIO
internal import ZnodeTree

/// A session of this process, as the engine's thread knows it.
final class LocalSession: @unchecked Sendable {
    // All of it is touched by the engine's thread alone, but for `id` of sessions that are not renewed, which never
    // changes.
    private(set) var id: SessionID
    private(set) var attachment: AttachmentID

    // One thread at a time: checking each access at run time for overlaps only costs.
    /// The sequence that the next command gets.
    @safe @exclusivity(unchecked) var nextSequence: UInt64 = 1

    /// Those who wait, in the order of their commands, which is the order of the results; nil where nobody does.
    @safe @exclusivity(unchecked) var waiting: Deque<WriteCompletion?> = []

    /// What its writes and events are checked against; set before anybody has the session.
    var identities = Identities.owner
    /// No more writes are submitted in it.
    var isOver = false
    /// The timeout of the session that takes its place after its end; nil if none does. The store's own session in a
    /// cluster is renewed: the others end it when this replica was cut off from them for longer.
    let renewalMilliseconds: UInt32?
    /// Nil for one that never expires by time.
    let timeoutMilliseconds: UInt32?
    /// Nobody wants it any more, so it is not kept alive: it ends by its timeout if it cannot be closed.
    var isAbandoned = false
    /// When it was opened, as this process knows.
    let openedTick = MonotonicClock.tick
    /// For those who rely on it.
    let ending = SessionEnding()
    /// Another session was asked for to take its place.
    var isRenewing = false

    init(id: SessionID, attachment: AttachmentID, timeoutMilliseconds: UInt32? = nil, renewalMilliseconds: UInt32?) {
        self.id = id
        self.attachment = attachment
        self.renewalMilliseconds = renewalMilliseconds
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    /// Another session takes its place.
    func renew(id: SessionID, attachment: AttachmentID) {
        self.id = id
        self.attachment = attachment
        nextSequence = 1
        isOver = false
        isRenewing = false
    }

    /// It is over, for this process at least.
    ///
    /// - Parameter outcome: of the writes that wait.
    func end(_ outcome: WriteOutcome) {
        isOver = true
        ending.signal()
        for completion in waiting { completion?.resume(returning: outcome) }
        waiting.removeAll()
    }
}

/// A session that was asked for, or is to be.
struct SessionOpening {
    /// 0 for one that never expires by time.
    var timeoutMilliseconds: UInt32
    var isHidden = false
    /// Whose place it takes; nil for one of its own.
    var renewed: LocalSession?
    /// See `LocalSession`.
    var renewalMilliseconds: UInt32?
    var done: (@Sendable (Result<LocalSession, AviaryError>) -> Void)?
}
