import BenchmarkSupport
import ToolOutput

/// The time per operation of Aviary, SQLite and raw LMDB, at one size.
struct QueryTable {
    private static let storeNames = ["aviary", "sqlite", "lmdb"]

    private let recordCount: Int
    /// The measured rows. A subject is the row's title and the size of its data.
    private var rows: [(title: String, subject: String)] = []
    private(set) var findings = Findings()

    private var valueCount: Int { 2 * recordCount }

    /// Measures the rows whose title contains `filter`, and then removes `directory`.
    init(recordCount: Int, filter: String?, rounds: QueryRounds, directory: String) async throws {
        self.recordCount = recordCount
        let customerRows = CustomerRow.matching(filter)
        if !customerRows.isEmpty {
            try ScratchDirectory.make(directory)
            defer { ScratchDirectory.remove(directory) }
            let comparison = CustomerComparison(
                rows: customerRows, recordCount: recordCount, rounds: rounds, reportStep: { ProgressReporter.step($0) })
            let samples = try await comparison.measure([
                LMDBCustomers(directory: "\(directory)/lmdb"),
                SQLiteCustomers(path: "\(directory)/customers.db"),
                AviaryCustomers(directory: "\(directory)/aviary"),
            ])
            add(samples, titles: customerRows.map(\.rawValue), size: "\(recordCount) records")
        }
        let plainRows = PlainRow.matching(filter)
        if !plainRows.isEmpty {
            defer { ScratchDirectory.remove(directory) }
            let comparison = PlainComparison(
                rows: plainRows, valueCount: valueCount, rounds: rounds, directory: directory)
            add(try await comparison.measure(), titles: plainRows.map(\.rawValue), size: "\(valueCount) values")
        }
    }

    /// The medians, and SQLite's time divided by Aviary's.
    var text: String {
        var table = TextTable([
            "\(recordCount) records or \(valueCount) values", "Aviary, us", "SQLite, us", "raw LMDB, us",
            "SQLite / Aviary",
        ])
        for (title, subject) in rows {
            let times = Self.storeNames.map { Spread(findings.rounds(subject, $0, "time")).median }
            table.add([title] + times.map { Format.decimal($0 / 1e3, 2) } + [Format.ratio(times[1] / times[0])])
        }
        return table.text
    }

    private mutating func add(_ samples: [QuerySample], titles: [String], size: String) {
        for title in titles {
            let subject = "\(title), \(size)"
            rows.append((title, subject))
            for name in Self.storeNames {
                let times = samples.filter { $0.row == title && $0.storeName == name }.map(\.nanoseconds)
                findings.add(subject, name, "time", .nanoseconds, times)
            }
        }
    }
}
