package import CoreTypes

/// Statistics about the commands in a transaction log: counts, sizes, rates, and the busiest paths and sessions.
///
/// To bound memory, rare paths and sessions are dropped when there are too many. Their counts can then be too low by up
/// to `missedCountMax`.
package struct LogStatistics {
    package private(set) var commandCount: UInt64 = 0
    package private(set) var kinds: [LoggedCommand.Kind: UInt64] = [:]
    package private(set) var dataByteCount: UInt64 = 0
    package private(set) var firstTime: WallClockTime?
    package private(set) var lastTime: WallClockTime?
    /// The highest number of commands in one second, by the leaders' timestamps.
    package private(set) var peakRate: UInt64 = 0
    package private(set) var damagedCount: UInt64 = 0
    private var second: Int64 = .min
    private var secondCount: UInt64 = 0
    private var paths = FrequentItems<[UInt8]>()
    private var sessions = FrequentItems<SessionID>()

    package init() {}

    package mutating func add(_ entry: CommandHistory.Entry) {
        guard case .command(let command) = entry else {
            damagedCount += 1
            return
        }
        commandCount += 1
        kinds[command.kind, default: 0] += 1
        firstTime = firstTime.map { min($0, command.time) } ?? command.time
        lastTime = lastTime.map { max($0, command.time) } ?? command.time
        let second = command.time.rawValue / 1_000
        if second != self.second { (self.second, secondCount) = (second, 0) }
        secondCount += 1
        peakRate = max(peakRate, secondCount)
        for operation in command.operations {
            dataByteCount += UInt64(operation.byteCount ?? 0)
            paths.add(operation.path)
        }
        if command.session != .none { sessions.add(command.session) }
    }

    /// The mean number of commands per second, or nil if the commands span less than a second.
    package var meanRate: Double? {
        guard let firstTime, let lastTime, lastTime.rawValue - firstTime.rawValue >= 1_000 else { return nil }
        return Double(commandCount) * 1_000 / Double(lastTime.rawValue - firstTime.rawValue)
    }

    package func hottestPaths(_ count: Int) -> [(path: [UInt8], count: UInt64)] {
        paths.most(count).map { (path: $0.item, count: $0.count) }
    }

    package func busiestSessions(_ count: Int) -> [(session: SessionID, count: UInt64)] {
        sessions.most(count).map { (session: $0.item, count: $0.count) }
    }

    package var missedCountMax: UInt64 { max(paths.missedCountMax, sessions.missedCountMax) }
}

/// Counts the frequent items of an unbounded stream in bounded memory (lossy counting).
struct FrequentItems<Item: Hashable & Sendable> {
    private static var itemCountMax: Int { 100_000 }

    private var counts: [Item: UInt64] = [:]
    /// The maximum amount by which a count can be too low.
    private(set) var missedCountMax: UInt64 = 0

    mutating func add(_ item: Item) {
        counts[item, default: 0] += 1
        while counts.count > Self.itemCountMax {
            missedCountMax += 1
            counts = counts.compactMapValues { $0 > 1 ? $0 - 1 : nil }
        }
    }

    func most(_ count: Int) -> [(item: Item, count: UInt64)] {
        counts.sorted { $0.value > $1.value }.prefix(count).map { (item: $0.key, count: $0.value) }
    }
}
