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
        let lmdb = StoreKind(product: "lmdb", customers: LMDBCustomers.init, rows: LMDBRows.init)
        let comparison = QueryComparison(
            kinds: [lmdb] + StoreKind.sqlite + [.aviary], recordCount: recordCount, rounds: rounds,
            directory: directory,
            reportStep: { ProgressReporter.step($0) })
        add(try await comparison.measure(CustomerRow.matching(filter)), size: "\(recordCount) records")
        add(try await comparison.measure(PlainRow.matching(filter)), size: "\(valueCount) values")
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

    private mutating func add(_ samples: [QuerySample], size: String) {
        for title in samples.rows {
            let subject = "\(title), \(size)"
            rows.append((title, subject))
            for name in Self.storeNames {
                findings.add(subject, name, "time", .nanoseconds, samples.times(of: title, in: name))
            }
        }
    }
}
