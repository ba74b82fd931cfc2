import Glibc

extension Experiment {
    /// The time of the engine's loop for a request, with so many loops for clients beside it. This process keeps off the first
    /// processor from then on.
    package func cores(loopCounts: [Int], workloads: [Workload]) throws -> Findings {
        let processors = MachineDescription.allowedProcessors
        guard processors.count > 1 else { throw BenchmarkError("this takes two processors at least") }
        let variants = loopCounts.map { count in
            var recipe = recipes[0]
            recipe.name = "loops-\(count)"
            recipe.settings.append(("aviary.clientLoops", "\(count)"))
            return recipe
        }
        return try Experiment(variants, options, directory: directory).withServers(for: workloads) {
            comparison, findings in
            let engines = try comparison.servers.map { try EngineThread(of: $0, pinnedAmong: processors) }
            for workload in workloads {
                for server in comparison.servers { _ = try comparison.warmUp(server, workload) }
                for (round, index) in turns(of: variants.count, roundCount: options.roundCount) {
                    let server = comparison.servers[index]
                    var plan = try comparison.plan(server, workload, at: server.place(nil))
                    plan.durationNanoseconds = options.roundNanoseconds
                    var (before, after): ([Double], [Double]) = ([], [])
                    let result = try server.blamed {
                        try server.run(
                            plan, atStart: { before = engines[index].look() }, atEnd: { after = engines[index].look() })
                    }
                    Progress.say("\(workload) round \(round + 1) \(server.name): \(Figures.rate(result.rate))")
                    findings.add("\(workload)", server.name, "rate", .perSecond, [result.rate])
                    for (figure, used) in zip(EngineThread.figures, zip(after, before).map(-)) {
                        findings.add(
                            "\(workload)", server.name, figure.name, figure.unit,
                            [used / Double(max(result.completedCount, 1))])
                    }
                }
            }
        }
    }
}

/// The thread of an aviaryd that drives its engine: the first event loop that it starts.
private struct EngineThread {
    static let figures: [(name: String, unit: Figure.Unit)] = [
        ("CPU each", .nanoseconds), ("engine's CPU each", .nanoseconds), ("its reads and writes", .count),
        ("its wake-ups", .count), ("crossings each", .count),
    ]

    private let server: MeasuredServer
    private let folder: String

    /// Gives it the first processor, and the rest to the server's other threads and to this process.
    init(of server: MeasuredServer, pinnedAmong processors: [Int]) throws {
        let process = "/proc/\(server.processes[0])"
        // They are listed in the order of their starts.
        let thread = ProcessUsage.threads(of: process).first {
            TextFile.read("\(process)/task/\($0)/comm")?.hasPrefix("NIO-ELT") == true
        }
        guard let thread else { throw BenchmarkError("\(server.name) has no event loop") }
        (self.server, folder) = (server, "\(process)/task/\(thread)")
        let rest = processors.dropFirst().map(String.init).joined(separator: ",")
        for words in [
            ["-apc", rest, "\(getpid())"], ["-apc", rest, "\(server.processes[0])"],
            ["-pc", "\(processors[0])", thread],
        ] {
            try ChildProcess.run("/usr/bin/env", ["taskset"] + words, logPath: "\(server.directory)/taskset.log")
        }
    }

    /// The sums of `figures` so far.
    func look() -> [Double] {
        var usage = ProcessUsage()
        usage.readTransfers(TextFile.read("\(folder)/io") ?? "")
        let ticks = TextFile.read("\(folder)/stat").flatMap(ProcessUsage.processorTicks) ?? 0
        let wakeUps = TextFile.number("voluntary_ctxt_switches", in: TextFile.read("\(folder)/status") ?? "") ?? 0
        return [
            Double(server.usage().processorNanoseconds), Double(ticks) * 1e9 / Double(sysconf(Int32(_SC_CLK_TCK))),
            Double(usage.readCallCount + usage.writeCallCount), Double(wakeUps),
            server.counters()["zk_client_loop_crossings"] ?? 0,
        ]
    }
}
