package import CoreTypes
package import DurableLog
package import ReplicaDirectory
package import SystemPackage
internal import ZnodeTree

/// Iterates over the commands in a directory's transaction log, in the order in which they were written.
package final class CommandHistory {
    /// Selects commands. A criterion that is not set matches every command.
    package struct Filter: Sendable {
        package var slots: ClosedRange<UInt64> = 0...UInt64.max
        package var times: ClosedRange<Int64> = Int64.min...Int64.max
        package var session: SessionID?
        package var kinds: Set<LoggedCommand.Kind> = []
        /// Matches commands on this znode or its descendants.
        package var path: [UInt8]?
        /// Matches commands with this text in a path.
        package var text: [UInt8]?

        package init() {}

        func wants(_ command: LoggedCommand) -> Bool {
            if let session, command.session != session { return false }
            if !kinds.isEmpty, !kinds.contains(where: command.includes) { return false }
            if path != nil, !command.operations.contains(where: wants(path:)) { return false }
            if let text, !command.operations.contains(where: { $0.path.firstRange(of: text) != nil }) { return false }
            return true
        }

        func wants(path operation: LoggedCommand.Operation) -> Bool {
            guard let path else { return true }
            return Self.isAt(operation.path, path) || operation.isRecursive && Self.isAt(path, operation.path)
        }

        private static func isAt(_ path: [UInt8], _ wanted: [UInt8]) -> Bool {
            guard path.starts(with: wanted) else { return false }
            return path.count == wanted.count || wanted == [UInt8(ascii: "/")]
                || path[wanted.count] == UInt8(ascii: "/")
        }
    }

    /// An item found in the log.
    package enum Entry {
        case command(LoggedCommand)
        /// A corrupt record.
        case damaged(StoppedLog.WrittenRecord)
    }

    package let log: StoppedLog
    /// The mapping from internal replica numbers to configured server IDs, as of the directory's last checkpoint.
    package let serverIDs: ServerIDTable
    private let directory: StoppedDirectory
    /// Nil if results were not requested.
    private let replay: ResultReplay?
    /// The times of the oldest and the newest record that was searched; nil if there was none.
    package private(set) var period: ClosedRange<WallClockTime>?
    /// The number of matching commands of clients whose results could not be computed.
    package private(set) var unknownResultCount = 0
    /// Whether a selected record was corrupt.
    package private(set) var hasDamagedRecords = false
    private let lostSegments: [LogDamage]
    private let filter: Filter
    private var executes = true
    /// The number of log bytes read so far, out of a total of `byteCount`.
    package private(set) var readByteCount: UInt64 = 0
    package var byteCount: UInt64 { log.segments.reduce(0) { $0 + $1.byteCount } }

    /// - Parameters:
    ///   - withResults: whether to replay the commands to obtain their results.
    ///   - scratch: the path prefix of the temporary store for that replay.
    package init(
        _ directory: StoppedDirectory, _ filter: Filter, withResults: Bool, scratch: FilePath = "/tmp/aviary-replay"
    ) throws(EngineError) {
        guard directory.hasLog else {
            throw EngineError(
                .directoryNotUsable,
                "\(directory.directory.path): the directory was never started, and has no transaction log yet")
        }
        self.filter = filter
        self.directory = directory
        let store = withResults && directory.hasStore ? try? directory.openTree() : nil
        serverIDs = store.map { directory.state.serverIDs(with: &$0.tree) } ?? directory.state.serverIDs
        log = try directory.openLog(firstSlotNeeded: Slot(rawValue: .max), tolerance: .salvaging)
        lostSegments = log.recovered.report.damages.filter(\.losesSegment)
        replay = withResults ? ResultReplay(directory, store: store, log: log, scratch: scratch) : nil
    }

    /// The parts of the log that are missing or unreadable, among those searched so far. Their records yield no entry.
    package var gaps: [LogDamage] { lostSegments + log.skipped.sorted { $0.key < $1.key }.map(\.value) }

    /// An upper bound on the slots in `gaps`.
    var lastSlotInGaps: Slot {
        lostSegments.reduce(log.lastSkippedSlot) { bound, lost in
            let name = lost.path.lastComponent?.string ?? ""
            let next = log.segments.first { $0.path.lastComponent?.string ?? "" > name }
            return max(bound, next?.highestSlotBefore ?? log.recovered.reachedSlot)
        }
    }

    /// The last slot that this replica received in a snapshot, and not in its log.
    var lastInstalledSlot: Slot { directory.recoveryWindow?.gaps.last?.end.slot ?? .none }

    /// Calls `body` with each matching entry until it returns false.
    ///
    /// - Parameter onRecord: called with each record in the selected slots, before that record's commands.
    package func run(
        _ body: (Entry) -> Bool, onRecord: (StoppedLog.WrittenRecord) -> Void = { _ in }
    ) throws(EngineError) {
        for place in log.segments.indices {
            let isBefore =
                place + 1 < log.segments.count
                && log.segments[place + 1].highestSlotBefore.rawValue < filter.slots.lowerBound
            defer { readByteCount += log.segments[place].byteCount }
            if isBefore { continue }
            guard try run(segment: place, body, onRecord) else { return }
        }
    }

    /// Returns the last `count` matching commands, oldest first.
    ///
    /// - Complexity: reads only the segments that contain them, starting with the newest.
    package func last(_ count: Int) throws(EngineError) -> ArraySlice<LoggedCommand> {
        // Replay only runs forwards, so first scan backwards without replay to find the starting segment.
        var (start, foundCount) = (log.segments.count, 0)
        executes = false
        while start > 0, foundCount < count {
            start -= 1
            try visit(start) { _ in foundCount += 1 }
        }
        executes = true
        var found: [LoggedCommand] = []
        for place in start..<log.segments.count {
            try visit(place) { command in
                found.append(command)
                // Drop the older commands only when twice as many as needed have accumulated, so that each element is
                // moved at most once.
                if found.count >= 2 * count { found.removeFirst(found.count - count) }
            }
        }
        return found.suffix(count)
    }

    private func visit(_ place: Int, _ body: (LoggedCommand) -> Void) throws(EngineError) {
        let visitor: (Entry) -> Bool = { entry in
            if case .command(let command) = entry { body(command) }
            return true
        }
        _ = try run(segment: place, visitor, { _ in })
    }

    private func run(
        segment place: Int, _ body: (Entry) -> Bool, _ onRecord: (StoppedLog.WrittenRecord) -> Void
    ) throws(EngineError) -> Bool {
        var failure: EngineError?
        let isAtEnd = try EngineError.ofLog { () throws(LogError) in
            try log.forEachRecord(in: place) { record, bytes in
                guard filter.slots.contains(record.slot.rawValue) else { return true }
                onRecord(record)
                if record.isDamaged {
                    hasDamagedRecords = true
                    return body(.damaged(record))
                }
                do throws(EngineError) {
                    return try read(record, bytes, body)
                } catch {
                    failure = error
                    return false
                }
            }
        }
        if let failure { throw failure }
        try directory.requireRetained(log.segments[place])
        return isAtEnd
    }

    private func read(
        _ record: StoppedLog.WrittenRecord, _ bytes: RawSpan, _ body: (Entry) -> Bool
    ) throws(EngineError) -> Bool {
        // Skip empty records. They are the no-ops with which a leader filled gaps between slots, and they contain no
        // commands.
        guard bytes.byteCount > 0, var reader = try? CommandReader(bytes) else { return true }
        let time = reader.header.time
        guard filter.times.contains(time.rawValue) else { return true }
        period = min(period?.lowerBound ?? time, time)...max(period?.upperBound ?? time, time)
        var index: Int32 = 0
        var runs: ArraySlice<ResultRun>?
        while let command = try? reader.next() {
            defer { index += 1 }
            var logged = LoggedCommand(command, in: bytes, record.slot, record.ballot, time)
            guard filter.wants(logged) else { continue }
            if executes, let replay {
                if runs == nil { runs = try replay.results(of: record)?[...] ?? [] }
                runs = runs?.drop { Int($0.firstIndex) + Int($0.count) <= index }
                if let run = runs?.first, (0...index).contains(run.firstIndex) {
                    logged.result = LoggedCommand.Result(zxid: run.zxid(at: index - run.firstIndex), error: run.error)
                }
                logged.identify(bytes.extracting(command.identities))
                if logged.result == nil, logged.kind != .reap, !logged.operations.isEmpty { unknownResultCount += 1 }
            }
            guard body(.command(logged)) else { return false }
        }
        return true
    }
}
