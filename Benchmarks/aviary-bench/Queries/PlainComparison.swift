import BenchmarkSupport
import ToolOutput

/// Measures the operations on plain values in Aviary, SQLite and raw LMDB.
struct PlainComparison {
    let rows: [PlainRow]
    let valueCount: Int
    let rounds: QueryRounds
    let directory: String

    func measure() async throws -> [QuerySample] {
        var workloads: [PlainWorkload] = []
        var loads: [QuerySample] = []
        // Each round of the load starts with empty stores. The other rows use the stores of the last round.
        for _ in 0..<(rows.contains(.load) ? rounds.count : 1) {
            for workload in workloads { try await workload.close() }
            workloads = []
            for kind in PlainStoreKind.allCases {
                ProgressReporter.step("loading \(valueCount) values into \(kind)")
                let workload = try await PlainWorkload(kind, directory: "\(directory)/\(kind)", count: valueCount)
                let time = try await workload.load()
                try workload.checkLastWrite()
                loads.append(QuerySample(row: PlainRow.load.rawValue, storeName: workload.storeName, nanoseconds: time))
                workloads.append(workload)
            }
            try await rounds.pause()
        }
        var samples: [QuerySample] = []
        for row in rows {
            if row != .load { ProgressReporter.step("\(row.rawValue), \(valueCount) values") }
            switch row {
            case .load: samples += loads
            case .open: samples += try await measureOpening(&workloads)
            case .page, .transfer: samples += try await rounds.measure(row, &workloads)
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
                var random = KeyGenerator(seed: round)
                var times: [Double] = []
                let end = ContinuousClock.now + rounds.duration
                repeat { times.append(try await workloads[index].reopen(using: &random)) } while .now < end
                guard round > 0 else { continue }
                let mean = times.reduce(0, +) / Double(times.count)
                samples.append(
                    QuerySample(row: PlainRow.open.rawValue, storeName: workloads[index].storeName, nanoseconds: mean))
            }
        }
        return samples
    }
}
