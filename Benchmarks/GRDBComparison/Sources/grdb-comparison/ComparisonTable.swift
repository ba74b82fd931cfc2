/// The results at one size. Its encoding is the JSON output.
struct ComparisonTable: Encodable {
    struct Row: Encodable {
        let name: String
        /// The time per operation in each round, by store.
        let nanoseconds: [String: [Double]]
        /// The median of each product's fastest configuration.
        let medians: [String: Double]
        /// GRDB's median divided by Aviary's; nil for plain values.
        let ratio: Double?
        let sqliteRatio: Double?
    }

    private static let products = ["aviary", "grdb", "sqlite"]

    let records: Int
    let rows: [Row]

    init(recordCount: Int, samples: [QuerySample]) {
        records = recordCount
        rows = samples.rows.map { row in
            var medians: [String: Double] = [:]
            for product in Self.products {
                let times = samples.times(of: row, in: product)
                if !times.isEmpty { medians[product] = Spread(times).median }
            }
            let own = medians["aviary"] ?? .nan
            let byStore = Dictionary(grouping: samples.filter { $0.row == row }, by: \.storeName)
            return Row(
                name: row, nanoseconds: byStore.mapValues { $0.map(\.nanoseconds) }, medians: medians,
                ratio: medians["grdb"].map { $0 / own }, sqliteRatio: medians["sqlite"].map { $0 / own })
        }
    }

    var text: String {
        var table = TextTable([
            "\(records) records or \(2 * records) values", "Aviary, us", "GRDB, us", "SQLite, us", "GRDB / Aviary",
            "SQLite / Aviary",
        ])
        for row in rows {
            let times = Self.products.map { row.medians[$0].map { Format.decimal($0 / 1e3, 2) } ?? "-" }
            table.add([row.name] + times + [row.ratio, row.sqliteRatio].map { $0.map { Format.ratio($0) } ?? "-" })
        }
        return table.text
    }
}
