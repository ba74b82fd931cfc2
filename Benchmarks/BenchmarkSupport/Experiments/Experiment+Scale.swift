/// The dimension that a scaling experiment varies.
package enum Growth: String, Sendable, CaseIterable {
    case znodes, children, sessions, watches, bytes

    package var usualSizes: [Int] {
        switch self {
        case .znodes: [10_000, 100_000, 1_000_000, 10_000_000]
        case .children: [100, 1000, 10_000, 100_000]
        case .sessions: [10, 100, 1000, 5000]
        case .watches: [1000, 10_000, 100_000, 1_000_000]
        case .bytes: [16, 256, 4096, 65_536, 1_000_000]
        }
    }
}

extension Experiment {
    /// Measures one workload at several sizes. Each size uses new servers, so that memory and disk use reflect only
    /// that size.
    package func scale(_ growth: Growth, sizes: [Int], workload: Workload) throws -> Findings {
        var all = Findings()
        let places = sizes.map { (subject: "\($0) \(growth.rawValue), \(workload)", x: $0) }
        for (subject, size) in places {
            var sized = configured(Crowd.settings)
            if growth == .znodes || growth == .children { sized.options.keyCount = size }
            if growth == .children { sized.options.depth = 2 }
            if growth == .bytes { sized.options.valueByteCount = size }
            let found = try sized.withServers(for: [workload]) { comparison, findings in
                let crowds = try comparison.servers.map { server in
                    try server.labelingErrors { try bystanders(growth, size, at: server) }
                }
                findings.add(try comparison.run(workload), of: recipes, as: subject)
                for (server, crowd) in zip(comparison.servers, crowds) {
                    findings.add(
                        subject, server.name, "disk", .bytes, [Double(ScratchDirectory.byteCount(server.directory))])
                    try server.labelingErrors { try crowd?.close() }
                }
            }
            all.add(found)
        }
        for name in ["rate", "p99", "CPU each", "written each", "memory", "disk"] {
            all.plot(
                name, title: "\(workload): \(name) against \(growth.rawValue)",
                over: Chart.Axis(growth.rawValue, .count, isLogarithmic: true), places)
        }
        return all
    }

    /// Opens the idle sessions or sets the watches that a server holds during the load.
    private func bystanders(_ growth: Growth, _ size: Int, at server: MeasuredServer) throws -> Crowd? {
        guard growth == .sessions || growth == .watches else { return nil }
        let crowd = try Crowd(growth == .sessions ? size : 1, at: [server.place(nil)[0]])
        for first in stride(from: 0, to: growth == .watches ? size : 0, by: 500) {
            try crowd.watch((first..<min(size, first + 500)).map { "/bench-awaited/\($0)" }, areThere: false)
        }
        return crowd
    }
}
