internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import ZnodeTree

/// Prefetches the znodes that pending commands will change, while the driver's thread waits for the disk.
///
/// A lookup in the store takes longer than the rest of applying a small command, mostly because of cache misses. The
/// CPUs are idle while a group is synced, so a helper thread does the lookups then, and the apply finds its znodes in
/// memory. The driver does some lookups itself earlier, while it waits for writers (`ReplicaEngine.prepare`).
///
/// The thread holds batches only between `begin` and `end`, which the driver calls around its write, so their bytes
/// cannot change meanwhile. It takes the tree's lock for one command at a time.
final class Prefetcher: @unchecked Sendable {
    // Sendable because mutable state is accessed only while `lock` is held, except `thread`, which only the driver
    // accesses.
    private let shared: SharedTree
    private let lock = Lock()
    private var batches: [ProposalBatch] = []
    private var isStopping = false
    /// Tells the prefetch thread to pause, because the driver needs the batches back. Without this flag, the thread
    /// would release `lock` only for nanoseconds between lookups, and the driver could starve waiting for it.
    private let isEnding = Atomic<Bool>(false)
    /// A call of `begin` is imminent.
    private let isExpected = Atomic<Bool>(false)
    private let wake = WakeSignal()
    private var thread: DedicatedThread?

    /// The minimum number of pending commands for which waking the prefetch thread pays off. On a single CPU it never
    /// does (`isWorthwhile`), because the thread would displace the driver.
    static let commandCountMin = 16
    static let isWorthwhile = DedicatedThread.processorCount > 1

    init(_ shared: SharedTree) { self.shared = shared }

    /// Whether a batch is exempt from prefetching. A replay after a restart cannot prefetch, so its duration is
    /// estimated by timing the apply of these exempt batches.
    static func leavesOut(_ batch: ProposalBatch) -> Bool { batch.number.isMultiple(of: batchPeriodLeftOut) }

    /// One batch in this many is not prefetched. The number is prime, so that the exempt batch rotates through all
    /// positions in a log group.
    private static let batchPeriodLeftOut: UInt64 = 61

    /// Wakes the prefetch thread ahead of a `begin` call that will follow within microseconds. The caller, which is
    /// otherwise idle, then pays for the wake-up instead of the driver. May be called from any thread.
    func expect() {
        isExpected.store(true, ordering: .relaxed)
        wake.signal()
    }

    /// How long the thread spins for an expected `begin` before it sleeps again.
    private static let expectedNanoseconds: UInt64 = 30_000

    /// Passes the pending batches to the thread, which is started on first use. Their bytes must not change before
    /// `end`.
    ///
    /// - Returns: false if there are too few commands, in which case no batch is held.
    func begin(_ pending: PendingValues) -> Bool {
        var count = 0
        lock.lock()
        isEnding.store(false, ordering: .relaxed)
        pending.forEachBatch { batch in
            guard !Self.leavesOut(batch) else { return }
            count += batch.commandCount - batch.lookedUpCount
            batches.append(batch)
        }
        batches.reverse()
        if count < Self.commandCountMin { batches.removeAll(keepingCapacity: true) }
        // Clear `isExpected` only after `batches` is filled, because the prefetch thread spins on this flag and looks
        // for batches as soon as it is cleared.
        isExpected.store(false, ordering: .relaxed)
        lock.unlock()
        guard count >= Self.commandCountMin else { return false }
        if thread == nil { thread = DedicatedThread(name: "aviary-prefetch") { [self] in run() } }
        wake.signal()
        return true
    }

    /// Releases all batches, whether they were prefetched or not.
    func end() {
        isEnding.store(true, ordering: .relaxed)
        lock.lock()
        batches.removeAll(keepingCapacity: true)
        lock.unlock()
    }

    /// Ends the thread.
    func stop() {
        lock.lock()
        isStopping = true
        lock.unlock()
        wake.signal()
        thread?.join()
        thread = nil
    }

    private func run() {
        while true {
            wake.wait()
            awaitBegin()
            while !isEnding.load(ordering: .relaxed), step() {}
            lock.lock()
            let isOver = isStopping
            lock.unlock()
            if isOver { return }
        }
    }

    /// Spins until `begin` is called, if `expect` woke the thread early. Otherwise returns at once.
    private func awaitBegin() {
        let start = MonotonicClock.nanoseconds
        while isExpected.load(ordering: .relaxed), MonotonicClock.nanoseconds - start < Self.expectedNanoseconds {
            DedicatedThread.yield()
        }
        isExpected.store(false, ordering: .relaxed)
    }

    /// Prefetches one command, so that `end` waits for at most one lookup.
    private func step() -> Bool {
        lock.lock()
        defer { lock.unlock() }
        guard let batch = batches.last else { return false }
        batch.lookUp(in: shared, count: 1)
        if batch.isLookedUp { batches.removeLast() }
        return true
    }
}
