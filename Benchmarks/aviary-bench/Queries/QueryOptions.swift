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
    @Option(help: "Comma-separated numbers of tasks that read at once in the query table.")
    var readers = NumberList(1, 2, 4)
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
        for count in readers.values { try check(count, in: 1...64, "--readers") }
        guard QueryComparison.hasRow(matching: only) else {
            let titles = QueryComparison.titles.joined(separator: "; ")
            throw ValidationError("--only matches no row; the rows are: \(titles)")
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
