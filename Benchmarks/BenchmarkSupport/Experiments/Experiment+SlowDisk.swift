extension Experiment {
    /// Measures sets with a delay added to each sync. Compares the first server, which must be an aviaryd, with
    /// variants that wait a fixed time before each sync.
    ///
    /// - Parameter waitPercents: the fixed waits, as percentages of the delay.
    package func slowDisk(delaysMicroseconds: [Int], writerCounts: [Int], waitPercents: [Int]) throws -> Findings {
        guard recipes[0].isAviary else { throw BenchmarkError("the first server must be an aviaryd") }
        var all = Findings()
        for delay in delaysMicroseconds {
            let interposer = try Interposer.slowDisk(microseconds: delay, directory: directory)
            defer { interposer.remove() }
            let fixed = waitPercents.map { percent in
                recipes[0].setting("aviary.groupWaitMicroseconds", to: delay * percent / 100, named: "wait-\(percent)%")
            }
            let slow = on((recipes + fixed).map(interposer.loaded))
            let disk = "disk +\(Double(delay) / 1000) ms"
            let places = writerCounts.map { (subject: "\(disk), \(Workload(.set, $0, 1))", x: $0) }
            let found = try slow.withServers(for: []) { comparison, findings in
                for server in comparison.servers { _ = try interposer.count(of: server) }
                for (subject, count) in places {
                    findings.add(try comparison.run(Workload(.set, count, 1)), of: slow.recipes, as: subject)
                    let best = fixed.map { findings.rounds(subject, $0.name, "rate") }.max {
                        Spread($0).median < Spread($1).median
                    }
                    findings.evaluate(
                        "\(subject): rate / best fixed wait", of: findings.rounds(subject, recipes[0].name, "rate"),
                        to: best ?? [], .atLeast(0.95))
                }
                findings.plot(
                    "rate", title: "\(disk): sets against writers",
                    over: Chart.Axis("writers", .count, isLogarithmic: true), places)
            }
            all.add(found)
        }
        return all
    }
}
