import ArgumentParser
import CoreTypes
import DirectoryTools
import DurableLog
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput
import ZooKeeperWire

/// Reads the transaction log.
struct LogCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log",
        abstract: "Show the commands in the transaction log, with their times, results and clients.",
        discussion: """
            The transaction log holds the writes since the newest snapshot, and some tens of megabytes before it. \
            The source is the data directory of a stopped or running server, or an archive. Zxids and results come \
            from the server's journal, or from a replay of the log on an earlier snapshot in a temporary directory. \
            Without either, they show as "-".

            Examples:
              aviaryctl log grep /config /var/lib/aviary          the commands with /config in a path
              aviaryctl log tail -n 50 /var/lib/aviary            the last 50 commands
              aviaryctl log dump /var/lib/aviary --operation delete --since 2026-03-01T04:00
              aviaryctl log stats /var/lib/aviary                 rates, sizes, hot paths and sessions
            """,
        subcommands: [Dump.self, Tail.self, Grep.self, Stats.self])

    /// The options that select commands.
    struct Selection: ParsableArguments {
        @OptionGroup var place: DirectoryOptions
        @OptionGroup var past: ArchiveOptions
        @OptionGroup var scratch: ScratchOptions
        @Option(help: "Only commands in this subtree.")
        var path: String?
        @Option(help: "Only commands of this session ID, given in decimal or with 0x.")
        var session: SessionNumber?
        @Option(
            name: .customLong("operation"), parsing: .upToNextOption,
            help: "Only these operations: \(LoggedCommand.Kind.allCases.map(\.rawValue).joined(separator: ", ")).")
        var operations: [LoggedCommand.Kind] = []
        @Option(
            help: "Only commands at or after this time, such as 2026-03-01 (UTC) or 2026-03-01T04:05+02:00.",
            transform: TimeText.parse)
        var since: TimeText?
        @Option(help: "Only commands at or before this time.", transform: TimeText.parse)
        var until: TimeText?
        @Option(name: .customLong("from-slot"), help: "Only commands in this slot or later.")
        var firstSlot: UInt64 = 0
        @Option(name: .customLong("to-slot"), help: "Only commands in this slot or earlier.")
        var lastSlot = UInt64.max

        func validate() throws {
            try ZnodePath.validate(path)
            guard firstSlot <= lastSlot else { throw ValidationError("--from-slot must not be after --to-slot") }
            guard (since?.milliseconds ?? .min) <= (until?.milliseconds ?? .max) else {
                throw ValidationError("--since must not be after --until")
            }
        }

        var filter: CommandHistory.Filter {
            var filter = CommandHistory.Filter()
            filter.slots = firstSlot...lastSlot
            filter.times = (since?.milliseconds ?? .min)...(until?.milliseconds ?? .max)
            filter.session = session.map { SessionID(rawValue: $0.rawValue) }
            filter.kinds = Set(operations)
            filter.path = path.map { Array($0.utf8) }
            return filter
        }

        /// Opens the transaction log and runs `body`. An error is printed and converted to an exit code.
        func run(
            _ filter: CommandHistory.Filter, withResults: Bool = true,
            _ body: (CommandHistory) throws(EngineError) -> Void
        ) throws {
            let history = try exitingOnEngineError {
                let directory = try StoppedDirectory.history(
                    at: place.directory, logDirectory: place.logDirectory, archive: past.archive,
                    scratch: scratch.prefix)
                let history = try CommandHistory(directory, filter, withResults: withResults, scratch: scratch.prefix)
                try body(history)
                return history
            }
            let period = history.period.map { "from \($0.lowerBound.utcText) to \($0.upperBound.utcText)" }
            printError(period.map { "searched the log \($0)" } ?? "the log has no commands in the selected range")
            if history.unknownResultCount > 0 {
                printError(
                    "\(history.unknownResultCount) requests have no result and may have failed: they are not known to be "
                        + "committed, or no snapshot precedes them; --archive may supply one")
            }
            let lost = history.gaps
            for damage in lost { printError("DAMAGED \(damage)") }
            guard !lost.isEmpty || history.hasDamagedRecords else { return }
            printError("the result may lack commands, because part of the log is corrupt; run aviaryctl verify")
            throw ExitCode.damaged
        }
    }

    struct Dump: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print every command, oldest first, one per line.")
        @OptionGroup var selection: Selection
        @Flag(help: "Print one JSON object per line.")
        var json = false

        func run() throws { try LogCommand.dump(selection, selection.filter, json: json) }
    }

    struct Grep: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print the commands with the given text in a path.")
        @Argument(help: "The text to search for.")
        var text: String
        @OptionGroup var selection: Selection
        @Flag(help: "Print one JSON object per line.")
        var json = false

        func run() throws {
            var filter = selection.filter
            filter.text = Array(text.utf8)
            try LogCommand.dump(selection, filter, json: json)
        }
    }

    struct Tail: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print the last commands.")
        @Option(name: .customShort("n"), help: "The number of commands to show.")
        var count = 10
        @OptionGroup var selection: Selection
        @Flag(help: "Print one JSON object per line.")
        var json = false

        func validate() throws {
            guard (1...1_000_000).contains(count) else { throw ValidationError("-n must be from 1 to 1000000") }
        }

        func run() throws {
            try selection.run(selection.filter) { history throws(EngineError) in
                for command in try history.last(count) { print(command.line(json: json, history.serverIDs)) }
            }
        }
    }

    struct Stats: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print command counts, rates and sizes, and the busiest znodes and sessions.")
        @OptionGroup var selection: Selection
        @Option(help: "The number of znodes and sessions to show.")
        var top = 10
        @Flag(help: "Print one JSON object.")
        var json = false

        func validate() throws {
            guard (0...10_000).contains(top) else { throw ValidationError("--top must be from 0 to 10000") }
        }

        func run() throws {
            try selection.run(selection.filter, withResults: false) { history throws(EngineError) in
                var (figures, groups, progress) = (LogStatistics(), GroupStatistics(), ProgressReporter())
                try history.run { entry in
                    figures.add(entry)
                    progress.note("reading the log", history.readByteCount, of: history.byteCount)
                    return true
                } onRecord: {
                    groups.add($0)
                }
                if json { print(jsonObject(figures.members(groups, top))) } else { figures.show(groups, top) }
            }
        }
    }

    private static func dump(_ selection: Selection, _ filter: CommandHistory.Filter, json: Bool) throws {
        try selection.run(filter) { history throws(EngineError) in
            var (lines, progress) = (LineBuffer(), ProgressReporter())
            // Flush even after an error, so that the commands read before it are printed.
            defer { lines.flush() }
            try history.run { entry in
                progress.note("reading the log", history.readByteCount, of: history.byteCount)
                switch entry {
                case .command(let command): return lines.add(command.line(json: json, history.serverIDs))
                case .damaged(let record):
                    printError("DAMAGED slot \(record.slot.rawValue): \(record.path), offset \(record.offset)")
                    return true
                }
            }
        }
    }
}

/// A session ID or zxid on the command line, in decimal or with `0x`.
struct SessionNumber: ExpressibleByArgument {
    let rawValue: UInt64

    init?(argument text: String) {
        let number = text.hasPrefix("0x") ? UInt64(text.dropFirst(2), radix: 16) : UInt64(text)
        guard let number else { return nil }
        rawValue = number
    }
}

extension LoggedCommand.Kind: ExpressibleByArgument {}

extension LoggedCommand {
    fileprivate func line(json: Bool, _ ids: ServerIDTable) -> String { json ? jsonObject(members(ids)) : line }

    private var line: String {
        var parts = [TimeText.text(time), "slot \(slot.rawValue)"]
        let changes = operations.map { operation in
            operation.name + " " + shown(operation.path)
                + (operation.byteCount.map { " (\(size($0)))" } ?? "")
                + (operation.version.map { " if version \($0)" } ?? "")
        }
        parts.append(
            kind == .multi ? "multi [\(changes.joined(separator: ", "))]" : changes.first ?? "\(kind.rawValue)")
        if session != .none { parts.append("session \(hexadecimal(session.rawValue))") }
        parts.append(result?.zxid.map { "zxid \(hexadecimal($0.rawValue))" } ?? "-")
        parts.append(result.map { $0.error.words } ?? "-")
        if let addressText { parts.append("from \(addressText)") }
        if !identities.isEmpty { parts.append("as \(shown(identities.joined(separator: ", ").utf8))") }
        return parts.joined(separator: "  ")
    }

    var addressText: String? {
        guard address.count == 4 || address.count == 16 else { return nil }
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        inet_ntop(address.count == 4 ? AF_INET : AF_INET6, address, &text, socklen_t(INET6_ADDRSTRLEN))
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    private func members(_ ids: ServerIDTable) -> [(name: String, value: JSONValue)] {
        [
            ("slot", .number(slot.rawValue)), ("round", .number(ballot.round)),
            ("leader", .number(UInt64(ids[ballot.replica].rawValue))), ("time_ms", .signed(time.rawValue)),
            ("operation", .text(kind.rawValue)), ("session", .text(hexadecimal(session.rawValue))),
            (
                "changes",
                .list(
                    operations.map { operation in
                        .object([
                            ("change", .text(operation.name)),
                            ("path", .text(String(decoding: operation.path, as: UTF8.self))),
                            ("bytes", operation.byteCount.map { .number(UInt64($0)) } ?? .none),
                            ("version", operation.version.map { .signed(Int64($0)) } ?? .none),
                        ])
                    })
            ), ("zxid", result?.zxid.map { .number($0.rawValue) } ?? .none),
            ("result", result.map { .text($0.error.words) } ?? .none),
            ("address", addressText.map { JSONValue.text($0) } ?? JSONValue.none),
            ("identities", .list(identities.map { JSONValue.text($0) })),
        ]
    }
}

/// Statistics about the transaction log's groups. A group is the set of records that one sync carries, so these show
/// how many writes shared each sync.
struct GroupStatistics {
    private(set) var count: UInt64 = 0
    private(set) var byteCount: UInt64 = 0
    private var last: UInt64?

    mutating func add(_ record: StoppedLog.WrittenRecord) {
        guard record.group != last else { return }
        last = record.group
        count += 1
        byteCount += UInt64(record.groupByteCount)
    }
}

extension LogStatistics {
    fileprivate func show(_ groups: GroupStatistics, _ top: Int) {
        let span = [firstTime, lastTime].compactMap { $0.map { TimeText.text($0) } }.joined(separator: " to ")
        print("\(commandCount) commands\(span.isEmpty ? "" : ", \(span)")")
        let rate = meanRate.map { "\(Int($0.rounded())) per second on average, " } ?? ""
        print("\(rate)peak \(peakRate) per second; \(size(dataByteCount)) of data")
        print(
            "\(groups.count) syncs, with \(size(groups.byteCount / max(groups.count, 1))) and "
                + "\(commandCount / max(groups.count, 1)) commands each on average")
        for (kind, count) in kinds.sorted(by: { $0.value > $1.value }) { print("  \(count)  \(kind.rawValue)") }
        if damagedCount > 0 { print("\(damagedCount) DAMAGED records; aviaryctl log dump lists them") }
        let paths = hottestPaths(top)
        if !paths.isEmpty { print("znodes with the most commands:") }
        for (path, count) in paths { print("  \(count)  \(shown(path))") }
        let sessions = busiestSessions(top)
        if !sessions.isEmpty { print("sessions with the most commands:") }
        for (session, count) in sessions { print("  \(count)  \(hexadecimal(session.rawValue))") }
        if missedCountMax > 0 {
            print("the counts for znodes and sessions may be too low by up to \(missedCountMax)")
        }
    }

    fileprivate func members(_ groups: GroupStatistics, _ top: Int) -> [(name: String, value: JSONValue)] {
        [
            ("commands", .number(commandCount)), ("first_ms", firstTime.map { .signed($0.rawValue) } ?? .none),
            ("last_ms", lastTime.map { .signed($0.rawValue) } ?? .none), ("most_in_a_second", .number(peakRate)),
            ("data_bytes", .number(dataByteCount)), ("durable_writes", .number(groups.count)),
            ("written_bytes", .number(groups.byteCount)), ("damaged_records", .number(damagedCount)),
            (
                "operations",
                .object(kinds.sorted { $0.key.rawValue < $1.key.rawValue }.map { ($0.key.rawValue, .number($0.value)) })
            ),
            (
                "paths",
                .list(
                    hottestPaths(top).map {
                        .object([
                            ("path", .text(String(decoding: $0.path, as: UTF8.self))), ("commands", .number($0.count)),
                        ])
                    })
            ),
            (
                "sessions",
                .list(
                    busiestSessions(top).map {
                        .object([("session", .text(hexadecimal($0.session.rawValue))), ("commands", .number($0.count))])
                    })
            ), ("counts_too_low_by", .number(missedCountMax)),
        ]
    }
}
