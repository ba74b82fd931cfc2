package import CoreTypes
internal import DurableLog
package import ReplicaDirectory
package import SystemPackage
internal import ZooKeeperWire

/// A run of successful deletes in a subtree, such as one recursive delete. They come from one session, without a pause, and
/// without another change of that session in between.
package struct SubtreeDeletion: Sendable {
    package let first: LoggedCommand
    /// The zxid that precedes the run.
    package let zxidBefore: Zxid
    package private(set) var lastTime: WallClockTime
    package private(set) var lastPath: [UInt8] = []
    package private(set) var deleteCount = 0
    /// The writes of other sessions in the subtree between the first delete and the last.
    package private(set) var overlappingWriteCount = 0
    /// The first of the deletes, by any session, that led up to this run. A series ends with a long pause, or when all its znodes
    /// exist again.
    package private(set) var seriesStart: (zxidBefore: Zxid, time: WallClockTime)
    private let writeCountBefore: Int
    /// The zxid of the last delete.
    private var lastZxid: Zxid

    private static let pauseMillisecondsMax: Int64 = 5_000
    /// A script can start a program for each delete, and wait in between.
    private static let seriesPauseMillisecondsMax: Int64 = 3_600_000
    /// A replica that catches up logs slots out of order, so this many commands wait to be sorted.
    private static let waitingCountMax = 100_000

    /// Returns the latest runs, newest first, and the last slot that may hide a delete: it is corrupt or missing, has no known result, or was
    /// skipped by a snapshot installation.
    package static func latest(
        _ count: Int, in directory: StoppedDirectory, at path: String, scratch: FilePath
    ) throws(EngineError) -> (deletions: [SubtreeDeletion], doubtfulSlot: Slot) {
        var filter = CommandHistory.Filter()
        filter.path = Array(path.utf8)
        filter.kinds = [.create, .set, .delete]
        let history = try CommandHistory(directory, filter, withResults: true, scratch: scratch)
        var runs = Runs(keptCount: count)
        var waiting: [LoggedCommand] = []
        var doubtfulSlot = history.lastInstalledSlot
        var ephemerals = EphemeralTraffic()
        var sortedThrough = Slot.none
        func add(keeping count: Int) {
            waiting.sort { $0.result?.zxid?.rawValue ?? 0 < $1.result?.zxid?.rawValue ?? 0 }
            for command in waiting.dropLast(count) {
                runs.add(command, filter)
                sortedThrough = command.slot
            }
            waiting.removeFirst(waiting.count - count)
        }
        try history.run { entry in
            if case .command(let command) = entry, ephemerals.includes(command) { return true }
            switch entry {
            case .damaged(let record): doubtfulSlot = max(doubtfulSlot, record.slot)
            case .command(let command) where command.result == nil || command.slot < sortedThrough:
                if command.includes(.delete) { doubtfulSlot = max(doubtfulSlot, command.slot) }
            case .command(let command): waiting.append(command)
            }
            if waiting.count == waitingCountMax { add(keeping: waitingCountMax / 2) }
            return true
        }
        add(keeping: 0)
        return (runs.latest(), max(doubtfulSlot, history.lastSlotInGaps))
    }

    private struct Series {
        let start: (zxidBefore: Zxid, time: WallClockTime)
        var lastTime: WallClockTime
        /// The hashes of the paths that it has deleted, and that were not created again. Nil if they are too many, or unknown.
        var missing: Set<Int>? = []

        func continues(at time: WallClockTime) -> Bool {
            missing?.isEmpty != true && time.rawValue - lastTime.rawValue <= seriesPauseMillisecondsMax
        }

        mutating func note(_ command: LoggedCommand, _ filter: CommandHistory.Filter) {
            for operation in command.operations where filter.wants(path: operation) {
                if operation.isRecursive { missing = nil }
                if operation.name == "delete" { missing?.insert(operation.path.hashValue) }
                if operation.name == "create" { missing?.remove(operation.path.hashValue) }
            }
            if missing?.count ?? 0 > waitingCountMax { missing = nil }
        }
    }

    private struct Runs {
        let keptCount: Int
        /// By the zxid before the run.
        var all: [Zxid: SubtreeDeletion] = [:]
        /// The runs that a session can continue.
        var open: [SessionID: Zxid] = [:]
        var lastZxid = Zxid(rawValue: 0)
        var writeCount = 0
        var series: Series?
        var pruneCount = 1_024

        mutating func add(_ command: LoggedCommand, _ filter: CommandHistory.Filter) {
            // A log can hold a slot twice.
            guard command.result?.error == .ok, let zxid = command.result?.zxid, zxid > lastZxid else { return }
            lastZxid = zxid
            let deletes = command.operations.filter { $0.name == "delete" && filter.wants(path: $0) }
            guard let last = deletes.last else {
                writeCount += 1
                series?.note(command, filter)
                return open[command.session] = nil
            }
            let before = Zxid(rawValue: zxid.rawValue - 1)
            var run = SubtreeDeletion(
                first: command, zxidBefore: before, lastTime: command.time, seriesStart: (before, command.time),
                writeCountBefore: writeCount, lastZxid: zxid)
            if let former = open[command.session].flatMap({ all[$0] }), !former.isOver(at: command.time) {
                run = former
            }
            if series?.continues(at: command.time) != true {
                series = Series(start: run.seriesStart, lastTime: command.time)
            }
            series?.lastTime = command.time
            series?.note(command, filter)
            run.seriesStart = series?.start ?? run.seriesStart
            run.lastTime = command.time
            run.lastZxid = zxid
            run.overlappingWriteCount = writeCount - run.writeCountBefore
            run.lastPath = last.path
            run.deleteCount += deletes.count
            all[run.zxidBefore] = run
            open[command.session] = run.zxidBefore
            if all.count >= pruneCount { prune(at: command.time) }
        }

        func latest() -> [SubtreeDeletion] { Array(all.values.sorted { $0.lastZxid > $1.lastZxid }.prefix(keptCount)) }

        private mutating func prune(at time: WallClockTime) {
            let kept = Set(latest().map(\.zxidBefore))
            all = all.filter {
                kept.contains($0.key) || open[$0.value.first.session] == $0.key && !$0.value.isOver(at: time)
            }
            open = open.filter { all[$0.value] != nil }
            pruneCount = max(pruneCount, 2 * all.count)
        }
    }

    private func isOver(at time: WallClockTime) -> Bool {
        time.rawValue - lastTime.rawValue > Self.pauseMillisecondsMax
    }
}
