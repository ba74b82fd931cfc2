import ArgumentParser
import Aviary
import AviaryClient
import BenchmarkSupport
import Synchronization
import ToolOutput

/// Compares typed collections with SQLite, and measures the transactions of one client.
struct CollectionsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "collections",
        abstract: "Compare typed collections with SQLite, and measure one client's transactions.",
        discussion: """
            Loads the same JSON records, with one unique index, into an embedded store and into SQLite (WAL mode, \
            synchronous=FULL). Then measures lookups through the index and single inserts, in alternating rounds. \
            After that, it migrates all records beside a writer, and verifies them.

            Next, the tasks of one Swift client increment separate znodes in transactions, through the client \
            port of an embedded store.

            Finally, the query table gives the time per operation of lookups, ranges, pages, counts, updates, \
            inserts, plain values and opening a store. It compares Aviary with ordinary columns in SQLite, and with \
            binary records in raw LMDB. A ratio above 1 means that Aviary is faster than SQLite.

            Example:
              aviary-bench collections --only "page of 50" --sizes 1
            """)

    @Option(help: "Number of records; 0 skips the comparison with SQLite and the query table.")
    var records = 1_000_000
    @Option(help: "Number of concurrent tasks.")
    var tasks = 64
    @Option(help: "Number of rounds.")
    var rounds = 3
    @Option(help: "Seconds for each part of a round.")
    var seconds = 2.0
    @OptionGroup var queries: QueryOptions
    @OptionGroup var common: CommonOptions

    private var nanoseconds: UInt64 { UInt64(seconds * 1e9) }

    func validate() throws {
        try check(records, in: 0...100_000_000, "--records")
        try check(tasks, in: 2...10_000, "--tasks")
        try check(rounds, in: 1...10_000, "--rounds")
        try check(seconds, in: 0.001...86_400, "--seconds")
        guard records > 0 || !queries.skipsOtherParts else {
            throw ValidationError("--records 0 skips the query table, so it excludes --queries-only and --only")
        }
    }

    func run() async throws {
        let directory = try common.prepareDirectory()
        var findings = Findings()
        if !queries.skipsOtherParts {
            if records > 0 { try await compare(in: directory, &findings) }
            try await measureClient(in: directory, &findings)
        }
        let machine = MachineDescription(directory: try ScratchDirectory.absolute(common.directory))
        common.print(machine.lines + [""] + findings.lines)
        for recordCount in queries.recordCounts(records: records) where records > 0 {
            let table = try await QueryTable(
                recordCount: recordCount, filter: queries.only,
                rounds: QueryRounds(count: rounds, duration: .seconds(seconds), taskCounts: queries.readers.values),
                directory: "\(directory)/queries")
            common.print([table.text, ""])
            findings.add(table.findings)
        }
        try common.publish("collections", findings, machine)
    }

    private func compare(in directory: String, _ findings: inout Findings) async throws {
        let aviary = AviaryAccounts(store: try await MetadataStore.open("\(directory)/aviary"))
        let sqlite = try SQLiteAccounts(path: "\(directory)/accounts.db")
        let stores: [(String, any AccountStore)] = [("Aviary", aviary), ("SQLite \(SQLiteConnection.version)", sqlite)]
        for (name, store) in stores {
            ProgressReporter.step("loading \(records) records into \(name)")
            let start = monotonicNanoseconds()
            for first in stride(from: 0, to: records, by: 1_000) {
                try await store.insert(first..<min(first + 1_000, records))
            }
            findings.add("load, 1,000 per transaction", name, "rate", .perSecond, [perSecond(records, since: start)])
        }
        let next = Atomic(records)
        for round in 1...rounds {
            ProgressReporter.step("comparison with SQLite, round \(round)/\(rounds)")
            for (name, store) in stores.reversed() {
                let lookups = try await taskRate(taskCount: 1, nanoseconds: nanoseconds, seed: round) {
                    [records] _, random in
                    guard try await store.find(email: Account.email(of: random % records))?.id == random % records
                    else {
                        throw BenchmarkError("\(name) returned a wrong record")
                    }
                }
                findings.add("indexed lookup", name, "rate", .perSecond, [lookups.rate])
                for (subject, count) in [("indexed insert", 1), ("indexed insert, \(tasks) tasks", tasks)] {
                    let inserts = try await taskRate(taskCount: count, nanoseconds: nanoseconds) { _, _ in
                        let (id, end) = next.add(1, ordering: .relaxed)
                        try await store.insert(id..<end)
                    }
                    findings.add(subject, name, "rate", .perSecond, [inserts.rate])
                }
            }
            for (subject, count) in [("insert in a closure", 1), ("insert in a closure, \(tasks) tasks", tasks)] {
                let inserts = try await taskRate(taskCount: count, nanoseconds: nanoseconds) { _, _ in
                    try await aviary.insertInClosure(next.add(1, ordering: .relaxed).oldValue)
                }
                findings.add(subject, "Aviary", "rate", .perSecond, [inserts.rate])
            }
            // Otherwise the store's checkpoint would slow SQLite's next round.
            try await Task.sleep(for: .seconds(seconds))
        }
        try await MigrationCost(store: aviary.store, loadedCount: records).measure(&findings)
        try await aviary.store.close()
        try sqlite.database.close()
    }

    private func measureClient(in directory: String, _ findings: inout Findings) async throws {
        var options = StoreOptions()
        options.clientPort = 0
        let store = try await MetadataStore.open("\(directory)/server", options: options)
        let client = try await ZooKeeperClient.connect("127.0.0.1:\(store.clientPort ?? 0)")
        let paths = (0..<tasks).map { "/counter-\($0)" }
        for path in paths { try await store.create(path, "0") }
        let cases = [
            ("client, one task", 1, TransactionOptions()),
            ("client, \(tasks) tasks in turn", tasks, TransactionOptions()),
            ("client, \(tasks) concurrent tasks", tasks, .concurrent),
        ]
        var total = 0
        for round in 1...rounds {
            ProgressReporter.step("transactions of one client, round \(round)/\(rounds)")
            for (subject, taskCount, options) in cases {
                let former = try await store.status().syncCount
                let (count, rate) = try await taskRate(taskCount: taskCount, nanoseconds: nanoseconds) { task, _ in
                    try await client.write(options) { transaction in
                        let value = Int(try await transaction.get(paths[task]).text ?? "") ?? 0
                        try await transaction.set(paths[task], String(value + 1))
                    }
                }
                total += count
                let syncCount = try await store.status().syncCount - former
                findings.add(subject, "Aviary", "rate", .perSecond, [rate])
                findings.add(subject, "Aviary", "commits per sync", .count, [Double(count) / Double(max(syncCount, 1))])
            }
        }
        guard try paths.reduce(0, { try $0 + store.get($1).decoded(Int.self) }) == total else {
            throw BenchmarkError("the counters differ from the number of commits")
        }
        try await client.close()
        try await store.close()
    }
}
