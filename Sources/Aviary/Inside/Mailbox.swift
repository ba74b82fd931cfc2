internal import CoreTypes
internal import PosixIO
internal import ReplicaEngine

/// What threads hand over to the driver.
///
/// An object of its own, so that a processor which needs it does not also fetch memory that only the driver uses.
final class Mailbox: @unchecked Sendable {
    // Sendable because `inbox` is touched with `lock` held only.
    private let lock = Lock()
    private var inbox = Inbox()

    /// What became of a write that was handed over.
    enum Outcome {
        /// It was not taken: the store is closed.
        case refused
        /// It was not taken: no command may be so large.
        case tooLarge
        /// No driver will see it unless its thread is woken.
        case needsWaking
        /// The driver is polling, and will see it.
        case willBeSeen
        /// The driver is polling, and this is the last write that it waits for.
        case completesGroup
    }

    private func locked<Result>(_ body: (inout Inbox) -> Result) -> Result {
        lock.lock()
        defer { lock.unlock() }
        return body(&inbox)
    }

    func append(
        kind: Int32, session: LocalSession, completion: WriteCompletion, body: (ByteBuilder) -> Void
    ) -> Outcome {
        locked { inbox in
            guard inbox.stop == nil else { return .refused }
            let offset = inbox.bytes.count
            body(inbox.bytes)
            guard inbox.bytes.count - offset <= Limits.embeddedWriteByteCountMax else {
                inbox.bytes.truncate(to: offset)
                return .tooLarge
            }
            inbox.writes.append(
                WriteRequest(
                    kind: kind, session: session, bytes: offset..<inbox.bytes.count, completion: completion))
            guard inbox.isPolled else { return .needsWaking }
            return inbox.writes.count == inbox.awaitedWriteCount ? .completesGroup : .willBeSeen
        }
    }

    /// - Returns: false if it was not taken: the store is closed.
    func append(job: @escaping @Sendable (ReplicaEngine, EmbeddedGateway) -> Void) -> Bool {
        locked { inbox in
            guard inbox.stop == nil else { return false }
            inbox.jobs.append(job)
            return true
        }
    }

    /// Refuses everything from now on.
    ///
    /// - Returns: false if it was closed before.
    func close(_ done: @escaping @Sendable (EngineError?) -> Void) -> Bool {
        locked { inbox in
            guard inbox.stop == nil else { return false }
            inbox.stop = done
            return true
        }
    }

    /// What to call when the engine is closed; nil as long as nobody asked for that.
    var stop: (@Sendable (EngineError?) -> Void)? { locked { $0.stop } }

    /// The driver takes everything out, and promises to look again.
    ///
    /// - Parameters:
    ///   - taken: an empty inbox, whose memory is used again.
    ///   - count: the driver waits until it has this many writes, those taken now included.
    func takeAll(into taken: inout Inbox, awaiting count: Int) {
        lock.lock()
        inbox.isPolled = true
        inbox.awaitedWriteCount = max(0, count - inbox.writes.count)
        taken.takeAll(from: &inbox)
        lock.unlock()
    }

    /// The driver stops polling. Whatever is appended from now on must wake its thread.
    func endPolling() { locked { $0.isPolled = false } }

    var isEmpty: Bool { locked { $0.isEmpty } }
}

/// What waits for the driver.
struct Inbox {
    var writes: [WriteRequest] = []
    /// The bodies of `writes`, one after the other.
    var bytes = ByteBuilder(capacity: 64 * 1_024)
    var jobs: [@Sendable (ReplicaEngine, EmbeddedGateway) -> Void] = []
    /// Set once, when the store is closed; nothing is taken after it.
    var stop: (@Sendable (EngineError?) -> Void)?
    /// The driver will look here again before it sleeps, so a new write need not wake its thread.
    var isPolled = false
    /// With this many writes the driver has all that it waits for; 0 if it waits for none.
    var awaitedWriteCount = 0

    var isEmpty: Bool { writes.isEmpty && jobs.isEmpty }

    /// Takes what waits in another inbox, which gets the empty memory of this one.
    mutating func takeAll(from other: inout Inbox) {
        swap(&writes, &other.writes)
        swap(&bytes, &other.bytes)
        swap(&jobs, &other.jobs)
        stop = other.stop
    }

    /// Forgets what was taken and keeps the memory.
    mutating func removeAll() {
        writes.removeAll(keepingCapacity: true)
        if !jobs.isEmpty { jobs.removeAll(keepingCapacity: true) }
        bytes.removeAll()
    }
}
