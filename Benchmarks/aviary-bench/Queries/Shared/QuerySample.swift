/// The time per operation of one store, in one round of a row.
struct QuerySample {
    let row: String
    let storeName: String
    let nanoseconds: Double

    /// With several tasks, the time is the elapsed time divided by the operations of all tasks.
    init(_ row: some QueryRow, taskCount: Int = 1, of workload: some QueryWorkload, nanoseconds: Double) {
        self.row = taskCount == 1 ? row.rawValue : "\(row.rawValue), \(taskCount) tasks"
        storeName = workload.storeName
        self.nanoseconds = nanoseconds
    }
}

extension [QuerySample] {
    /// The titles of the rows, in the order of their measurement.
    var rows: [String] {
        var seen: Set<String> = []
        return map(\.row).filter { seen.insert($0).inserted }
    }

    /// The rounds of the product's configuration that has the lowest median in a row.
    func times(of row: String, in product: String) -> [Double] {
        let own = filter { $0.row == row && $0.storeName.hasPrefix(product) }
        let times = Dictionary(grouping: own, by: \.storeName).values.map { $0.map(\.nanoseconds) }
        return times.min { $0.sorted()[$0.count / 2] < $1.sorted()[$1.count / 2] } ?? []
    }
}
