/// Measures the operations on records in several stores.
struct CustomerComparison {
    let rows: [CustomerRow]
    let recordCount: Int
    let rounds: QueryRounds
    let reportStep: @Sendable (String) -> Void

    /// Loads, measures and closes the stores, which must be empty. Aviary must be the last.
    func measure(_ stores: [any CustomerStore]) async throws -> [QuerySample] {
        let data = CustomerData(count: recordCount)
        var workloads: [CustomerWorkload] = []
        for store in stores {
            reportStep("loading \(recordCount) records into \(store.name)")
            workloads.append(try await CustomerWorkload(loading: data, into: store))
        }
        try await rounds.pause()
        var samples: [QuerySample] = []
        for row in rows {
            reportStep("\(row.rawValue), \(recordCount) records")
            samples += try await rounds.measure(row, &workloads)
        }
        for store in stores { try await store.close() }
        return samples
    }
}
