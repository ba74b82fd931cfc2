import FoundationEssentials

/// Measures the rows of the query table in several stores, at one size.
struct QueryComparison {
    /// Aviary must be the last.
    let kinds: [StoreKind]
    let recordCount: Int
    let rounds: QueryRounds
    let directory: String
    let reportStep: @Sendable (String) -> Void

    var valueCount: Int { 2 * recordCount }

    static var titles: [String] { CustomerRow.allCases.map(\.rawValue) + PlainRow.allCases.map(\.rawValue) }

    static func hasRow(matching text: String?) -> Bool {
        !CustomerRow.matching(text).isEmpty || !PlainRow.matching(text).isEmpty
    }

    func measure(_ rows: [CustomerRow]) async throws -> [QuerySample] {
        guard !rows.isEmpty else { return [] }
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let data = CustomerData(count: recordCount)
        var workloads: [CustomerWorkload] = []
        for kind in kinds {
            reportStep("loading \(recordCount) records into \(kind.name)")
            workloads.append(try await CustomerWorkload(kind, directory: emptyDirectory(for: kind), loading: data))
        }
        try await rounds.pause()
        var samples: [QuerySample] = []
        for row in rows {
            reportStep("\(row.rawValue), \(recordCount) records")
            samples += try await rounds.measure(row, &workloads)
        }
        for workload in workloads { try await workload.close() }
        return samples
    }

    func measure(_ rows: [PlainRow]) async throws -> [QuerySample] {
        guard !rows.isEmpty else { return [] }
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var workloads: [PlainWorkload] = []
        var loads: [QuerySample] = []
        // Each round of the load starts with empty stores. The other rows use the stores of the last round.
        for _ in 0..<(rows.contains(.load) || rows.contains(.close) ? rounds.count : 1) {
            for workload in workloads { try await workload.close() }
            workloads = []
            for kind in kinds {
                guard
                    var workload = try await PlainWorkload(
                        kind, directory: emptyDirectory(for: kind), count: valueCount)
                else { continue }
                reportStep("loading \(valueCount) values into \(kind.name)")
                loads.append(QuerySample(PlainRow.load, of: workload, nanoseconds: try await workload.load()))
                loads.append(QuerySample(PlainRow.close, of: workload, nanoseconds: try await workload.reopen().close))
                workloads.append(workload)
            }
            try await rounds.pause()
        }
        var samples: [QuerySample] = []
        for row in rows {
            reportStep("\(row.rawValue), \(valueCount) values")
            switch row {
            case .load, .close: samples += loads.filter { $0.row == row.rawValue }
            case .open: samples += try await measureOpening(&workloads)
            case .get, .page, .scan, .transfer: samples += try await rounds.measure(row, &workloads)
            }
        }
        for workload in workloads { try await workload.close() }
        return samples
    }

    private func measureOpening(_ workloads: inout [PlainWorkload]) async throws -> [QuerySample] {
        var samples: [QuerySample] = []
        // Round 0 is not recorded, because its first close writes the changes of the earlier rows.
        for round in 0...rounds.count {
            for index in workloads.indices {
                var times: [Double] = []
                let end = ContinuousClock.now + rounds.duration
                repeat { times.append(try await workloads[index].reopen().open) } while .now < end
                guard round > 0 else { continue }
                let mean = times.reduce(0, +) / Double(times.count)
                samples.append(QuerySample(PlainRow.open, of: workloads[index], nanoseconds: mean))
            }
        }
        return samples
    }

    private func emptyDirectory(for kind: StoreKind) throws -> String {
        let path = "\(directory)/\(kind.name)"
        try? FileManager.default.removeItem(atPath: path)
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        return path
    }
}
