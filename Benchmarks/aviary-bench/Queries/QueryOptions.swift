import ArgumentParser

/// The options of the query table of `collections`.
struct QueryOptions: ParsableArguments {
    @Option(
        help: """
            Number of records in the query table at size 1. The plain rows have twice as many values. \
            (default: --records, limited to between 1000 and 100000)
            """)
    var queryRecords: Int?
    @Option(help: "Comma-separated multiples of --query-records. Each has its own table.")
    var sizes = NumberList(1, 10)
    @Flag(help: "Measure only the query table.")
    var queriesOnly = false
    @Option(
        help: ArgumentHelp(
            "Measure only the rows of the query table whose name contains this text, ignoring case.", valueName: "text")
    )
    var only: String?

    var skipsOtherParts: Bool { queriesOnly || only != nil }

    func validate() throws {
        if let queryRecords { try check(queryRecords, in: CustomerData.countMin...1_000_000, "--query-records") }
        for size in sizes.values { try check(size, in: 1...100, "--sizes") }
        guard !CustomerRow.matching(only).isEmpty || !PlainRow.matching(only).isEmpty else {
            let names = CustomerRow.allCases.map(\.rawValue) + PlainRow.allCases.map(\.rawValue)
            throw ValidationError("--only matches no row; the rows are: \(names.joined(separator: "; "))")
        }
    }

    /// The number of records of each table.
    ///
    /// - Parameter records: the value of `--records`.
    func recordCounts(records: Int) -> [Int] {
        let base = queryRecords ?? min(max(records, CustomerData.countMin), 100_000)
        return sizes.values.map { $0 * base }
    }
}
