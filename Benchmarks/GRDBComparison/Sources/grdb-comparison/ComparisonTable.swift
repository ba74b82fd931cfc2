/// The results at one size. Its encoding is the JSON output.
struct ComparisonTable: Encodable {
    struct Row: Encodable {
        let name: String
        /// The time per operation in each round, by store.
        let nanoseconds: [String: [Double]]
        /// The median of the faster GRDB store, divided by Aviary's median.
        let ratio: Double
    }

    private static let storeNames = ["aviary"] + GRDBCustomers.Access.allCases.map(\.rawValue)

    let records: Int
    let rows: [Row]

    init(recordCount: Int, rows: [CustomerRow], samples: [QuerySample]) {
        records = recordCount
        self.rows = rows.map { row in
            let own = samples.filter { $0.row == row.rawValue }
            let times = Dictionary(grouping: own, by: \.storeName).mapValues { $0.map(\.nanoseconds) }
            let medians = Self.medians(times)
            return Row(name: row.rawValue, nanoseconds: times, ratio: min(medians[1], medians[2]) / medians[0])
        }
    }

    var text: String {
        var table = TextTable([
            "\(records) records", "Aviary, us", "DatabaseQueue, us", "DatabasePool, us", "faster GRDB / Aviary",
        ])
        for row in rows {
            let times = Self.medians(row.nanoseconds).map { Format.decimal($0 / 1e3, 2) }
            table.add([row.name] + times + [Format.ratio(row.ratio)])
        }
        return table.text
    }

    /// In the order of `storeNames`.
    private static func medians(_ times: [String: [Double]]) -> [Double] {
        storeNames.map { Spread(times[$0] ?? []).median }
    }
}
