import ToolOutput

extension Experiment {
    /// Measures the time until the last of many clients is served, for a connection storm, a watch fan-out, and
    /// reconnection after a kill.
    package func crowd(counts: [Int]) throws -> Findings {
        try configured(Crowd.settings).withServers(for: []) { comparison, findings in
            let places = counts.map { (subject: "\($0) connections", x: $0) }
            // Restarts run last, because they discard the JVM's warm-up.
            for (measure, warmUpCount) in [(stormAndFanOut, 2), (restart, 0)] {
                for (subject, count) in places {
                    for (round, index) in turns(of: recipes.count, roundCount: warmUpCount + options.roundCount) {
                        let server = comparison.servers[index]
                        _ = server.waitUntilIdle()
                        for (name, nanoseconds) in try server.labelingErrors({ try measure(server, count) })
                        where round >= warmUpCount {
                            ProgressReporter.step(
                                "\(subject), \(name), \(server.name): \(Format.time(Double(nanoseconds)))")
                            findings.add(subject, server.name, name, .nanoseconds, [Double(nanoseconds)])
                        }
                    }
                }
            }
            findings.labelRemaining(tree: "1 znode, hot key")
            for name in ["storm", "fan-out", "re-attach"] where counts.count > 1 {
                findings.plot(
                    name, title: "\(name): until the last is served",
                    over: Chart.Axis("connections", .count, isLogarithmic: true), places)
            }
        }
    }

    private func stormAndFanOut(_ server: MeasuredServer, count: Int) throws -> [(String, UInt64)] {
        let (address, path) = (try server.place(nil)[0], "/bench-watched")
        let startedAt = monotonicNanoseconds()
        let crowd = try Crowd(count, at: [address])
        let storm = monotonicNanoseconds() - startedAt
        let writer = try SimpleClient(address)
        try writer.ensure(path)
        try crowd.watch([path], areThere: true)
        let fanOut = try timed { try crowd.change(path) }
        try writer.close()
        try crowd.close()
        return [("storm", storm), ("fan-out", fanOut)]
    }

    private func restart(_ server: MeasuredServer, count: Int) throws -> [(String, UInt64)] {
        let crowd = try Crowd(count, at: server.place(nil))
        server.kill()
        crowd.disconnect()
        let start = try timed(server.restart)
        let all = try start + timed(crowd.reattach)
        try crowd.close()
        return [("re-attach", all), ("of it, the start", start)]
    }
}
