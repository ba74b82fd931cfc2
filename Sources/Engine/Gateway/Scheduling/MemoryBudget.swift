internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree

/// Bounds the buffers of all connections together: their input, their unread output, and the replies that they have asked for.
///
/// From half of the budget, large requests and reads wait in `Wait.memory`, and clients that hold memory without progress are
/// closed. Beyond the budget, the heaviest connections are closed.
///
/// Requests only count how much the buffers may have grown. All connections are measured when that could matter.
struct MemoryBudget {
    struct Limits {
        var waitByteCount: Int
        var closeByteCount: Int
        /// A request or reply up to this size never waits.
        var smallByteCountMax = 64 << 10
    }

    /// One connection's part of a measurement.
    struct Use {
        var byteCount = 0
        /// The input that stays until a wait for memory ends: its connection's, or that of a transaction with priority.
        var waitingByteCount = 0
        /// Whether the client has stopped reading its output, or sending a large request.
        var isStalled = false
    }

    let limits: Limits
    private var measuredByteCount = 0
    private var addedByteCount = 0
    /// The growth after which the buffers are measured again.
    private var stepByteCount: Int
    private(set) var isTight = false

    init(_ limits: Limits) {
        self.limits = limits
        stepByteCount = limits.waitByteCount
    }

    @inline(__always)
    mutating func add(byteCount: Int) { addedByteCount += byteCount }

    /// While requests wait, released bytes bring the next measurement closer too, so the wait ends before the next periodic check.
    @inline(__always)
    mutating func release(byteCount: Int) { if isTight { addedByteCount += byteCount } }

    var isMeasurementDue: Bool { addedByteCount >= stepByteCount }

    /// Whether a delayed connection may be read ahead. Otherwise every check of the connections measures them.
    var isAmple: Bool { measuredByteCount + addedByteCount < limits.waitByteCount / 2 }

    var isHalfUsed: Bool { measuredByteCount >= limits.waitByteCount / 2 }

    /// Takes a measurement.
    ///
    /// - Returns: the indices of the connections to close.
    mutating func note(_ uses: [Use]) -> [Int] {
        var total = uses.reduce(0) { $0 + $1.byteCount }
        var waiting = uses.reduce(0) { $0 + $1.waitingByteCount }
        var closed: [Int] = []
        func close(among candidates: [Int], while isNeeded: () -> Bool) {
            for index in candidates.sorted(by: { uses[$0].byteCount > uses[$1].byteCount }) where isNeeded() {
                closed.append(index)
                total -= uses[index].byteCount
                waiting -= uses[index].waitingByteCount
            }
        }
        // If the waiting input counted, it could keep its own wait from ending.
        func isShort() -> Bool { total - waiting >= limits.waitByteCount }
        func isExceeded() -> Bool { total > limits.closeByteCount }
        if isShort() || isExceeded() {
            close(among: uses.indices.filter { uses[$0].isStalled }) { isShort() || isExceeded() }
        }
        if isExceeded() { close(among: uses.indices.filter { !uses[$0].isStalled }, while: isExceeded) }
        isTight = isShort()
        measuredByteCount = total
        addedByteCount = 0
        stepByteCount = max(limits.waitByteCount - total, limits.waitByteCount / 8, 1)
        return closed
    }
}

/// Notices when a count of transferred bytes has stopped growing. Times are in nanoseconds.
struct TransferWatch {
    private var byteCount = 0
    private var changedAt: Int64 = 0
    private var wasPending = false

    private static let patience: Int64 = 2_000_000_000

    /// - Parameter isPending: whether there is more to transfer.
    mutating func isStalled(at count: Int, isPending: Bool, now: Int64) -> Bool {
        // The previous call may be long ago, so a transfer that began since then has not stood still.
        let hasContinued = exchange(&wasPending, with: isPending) && isPending
        if exchange(&byteCount, with: count) < count || !hasContinued { changedAt = now }
        return now - changedAt >= Self.patience
    }
}

extension WireGateway {
    @inline(__always)
    func measureMemoryIfDue() { if memory.isMeasurementDue { measureMemory() } }

    /// Measures the buffers of all connections, and closes those that the budget has no room for.
    func measureMemory() {
        let all = Array(connections.all)
        let uses = all.map { $0.memoryUse() }
        let closed = memory.note(uses)
        load.isMemoryTight = memory.isTight
        for index in closed {
            all[index].cutOff(
                "the server's memory for client buffers is used up, and this connection holds \(uses[index].byteCount) bytes; "
                    + "read replies and events sooner, or give the server more memory")
        }
        if engine.watches.byteCount > settings.watchByteCountMax { closeHeaviestWatchers(among: all) }
        load.scheduleStep()
    }

    /// Watches stay for as long as their connection, so no wait can make room for them.
    private func closeHeaviestWatchers(among all: [Connection]) {
        engine.watches.clear(pathCount: .max)
        var excess = engine.watches.byteCount - settings.watchByteCountMax
        guard excess > 0 else { return }
        var byteCounts: [AttachmentID: Int] = [:]
        engine.watches.forEachShare { byteCounts[$0, default: 0] += $1 }
        let uses = all.map { (connection: $0, byteCount: byteCounts[$0.attachment] ?? 0) }
        for (connection, byteCount) in uses.sorted(by: { $0.byteCount > $1.byteCount })
        where byteCount > 0 && excess > 0 {
            let attachment = connection.attachment
            excess -= byteCount
            connection.cutOff(
                "the server's memory for watches is used up, and this connection's watches take \(byteCount) bytes; "
                    + "set fewer watches, or give the server more memory")
            engine.watches.removeAll(of: attachment)
        }
    }
}
