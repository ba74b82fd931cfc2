internal import CoreTypes
internal import DequeModule
internal import PosixIO
internal import ReplicaEngine
internal import Synchronization

/// The queue through which other threads pass work to the driver.
///
/// It is a separate object, so that writers do not share cache lines with the driver's private state.
final class Mailbox: @unchecked Sendable {
    // Sendable because the variables are only accessed while `lock` is held.
    private let lock = Lock()
    private var inbox = Inbox()
    /// The size of the writes that the driver has taken, and that are not applied yet.
    private var backlogByteCount = 0
    /// The engine's `WriteCredit`. Each running thread can exceed it by one write.
    private var creditByteCount = EngineOptions().writeCreditByteCounts.lowerBound
    /// The writers that wait for room, oldest first.
    private var waiting: Deque<LimitedCall<Bool>> = []
    private let isFullFlag = Atomic(false)

    /// The result of appending a write.
    enum Outcome {
        /// Rejected, because the store is closed.
        case refused
        /// Rejected, because the command exceeds the size limit.
        case tooLarge
        /// Queued. The driver is not polling the mailbox, so the caller must wake the store's thread or act as the
        /// driver itself.
        case needsWaking
        /// Queued. The driver is polling and will see the write.
        case willBeSeen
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
            defer { admitNext(&inbox) }
            let offset = inbox.bytes.count
            body(inbox.bytes)
            guard inbox.bytes.count - offset <= Limits.embeddedWriteByteCountMax else {
                inbox.bytes.truncate(to: offset)
                return .tooLarge
            }
            inbox.writes.append(
                WriteRequest(
                    kind: kind, session: session, bytes: offset..<inbox.bytes.count, completion: completion))
            return inbox.isPolled ? .willBeSeen : .needsWaking
        }
    }

    // MARK: Room

    /// Whether a writer must call `waitForRoom` before it appends.
    var isFull: Bool { isFullFlag.load(ordering: .relaxed) }

    /// Ends the call when it is its turn to append one write.
    func waitForRoom(_ call: LimitedCall<Bool>) {
        locked { inbox in
            // Writers that have timed out would otherwise accumulate during an outage.
            while waiting.first?.isOver == true { waiting.removeFirst() }
            waiting.append(call)
            admitNext(&inbox)
        }
    }

    /// Called by the driver after each iteration.
    func note(backlogByteCount: Int, creditByteCount: Int) {
        locked { inbox in
            self.backlogByteCount = backlogByteCount
            self.creditByteCount = creditByteCount
            admitNext(&inbox)
        }
    }

    /// Resumes one writer if there is room. Its append resumes the next.
    @inline(__always)
    private func admitNext(_ inbox: inout Inbox) {
        let hasRoom = inbox.bytes.count + backlogByteCount < creditByteCount
        if hasRoom, !isFull, waiting.isEmpty { return }
        while hasRoom || inbox.stop != nil, let next = waiting.popFirst() {
            if next.end(true), inbox.stop == nil { break }
        }
        isFullFlag.store(!hasRoom || !waiting.isEmpty, ordering: .relaxed)
    }

    // MARK: Jobs and the driver

    /// - Returns: false if the store is closed, in which case the job is not queued.
    func append(job: @escaping @Sendable (ReplicaEngine, EmbeddedGateway) -> Void) -> Bool {
        locked { inbox in
            guard inbox.stop == nil else { return false }
            inbox.jobs.append((inbox.writes.count, job))
            return true
        }
    }

    /// Rejects all further writes and jobs.
    ///
    /// - Returns: false if the mailbox was already closed.
    func close(_ done: @escaping @Sendable (EngineError?) -> Void) -> Bool {
        locked { inbox in
            guard inbox.stop == nil else { return false }
            inbox.stop = done
            admitNext(&inbox)
            return true
        }
    }

    /// The callback to run after the engine closes, or nil if no stop was requested.
    var stop: (@Sendable (EngineError?) -> Void)? { locked { $0.stop } }

    /// Drains the mailbox and marks it as polled, so that writers stop waking the driver. The driver must therefore
    /// check the mailbox again before it sleeps.
    ///
    /// - Parameter taken: an empty inbox, whose buffers are reused.
    func takeAll(into taken: inout Inbox) {
        lock.lock()
        inbox.isPolled = true
        backlogByteCount += inbox.bytes.count
        taken.takeAll(from: &inbox)
        lock.unlock()
    }

    /// Marks the mailbox as no longer polled, so that later appends wake the store's thread.
    func endPolling() { locked { $0.isPolled = false } }

    var isEmpty: Bool { locked { $0.isEmpty } }

    var writeCount: Int { locked { $0.writes.count } }
}

/// The work that is queued for the driver.
struct Inbox {
    var writes: [WriteRequest] = []
    /// The concatenated bodies of `writes`.
    var bytes = ByteBuilder(capacity: 64 * 1_024)
    /// Each job runs after the `writeCount` writes that were queued before it.
    var jobs: [(writeCount: Int, run: @Sendable (ReplicaEngine, EmbeddedGateway) -> Void)] = []
    /// Set once, when the store is closed. Nothing is queued afterwards.
    var stop: (@Sendable (EngineError?) -> Void)?
    /// Whether the driver will check the mailbox again before it sleeps, so that a new write need not wake the driver.
    var isPolled = false

    var isEmpty: Bool { writes.isEmpty && jobs.isEmpty }

    /// Moves the contents of another inbox into this empty one, by swapping buffers.
    mutating func takeAll(from other: inout Inbox) {
        swap(&writes, &other.writes)
        swap(&bytes, &other.bytes)
        swap(&jobs, &other.jobs)
        stop = other.stop
    }

    /// Empties the inbox and keeps its capacity.
    mutating func removeAll() {
        writes.removeAll(keepingCapacity: true)
        if !jobs.isEmpty { jobs.removeAll(keepingCapacity: true) }
        bytes.removeAll()
    }
}
