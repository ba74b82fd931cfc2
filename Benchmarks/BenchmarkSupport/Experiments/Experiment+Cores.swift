import Glibc
import ToolOutput

extension Experiment {
    /// Measures the engine loop's CPU time per request for each number of client loops. Afterwards, this process
    /// remains excluded from the first CPU.
    package func cores(loopCounts: [Int], workloads: [Workload]) throws -> Findings {
        let processors = MachineDescription.allowedProcessors
        guard processors.count > 1 else { throw BenchmarkError("this benchmark needs at least two CPUs") }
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
                    let result = try server.labelingErrors {
                        try server.run(
                            plan, atStart: { before = engines[index].look() }, atEnd: { after = engines[index].look() })
                    }
                    ProgressReporter.step("\(workload) round \(round + 1) \(server.name): \(Format.rate(result.rate))")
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

/// The thread that drives the engine of an aviaryd, which is the first event loop that it starts.
private struct EngineThread {
    static let figures: [(name: String, unit: Figure.Unit)] = [
        ("CPU each", .nanoseconds), ("engine's CPU each", .nanoseconds), ("its reads and writes", .count),
        ("its wake-ups", .count), ("crossings each", .count),
    ]

    private let server: MeasuredServer
    private let folder: String

    /// Pins the engine thread to the first CPU, and the server's other threads and this process to the remaining CPUs.
    init(of server: MeasuredServer, pinnedAmong processors: [Int]) throws {
        let process = "/proc/\(server.processes[0])"
        // The kernel lists threads in creation order.
        let thread = ProcessUsage.threads(of: process).first {
            TextFile.read("\(process)/task/\($0)/comm")?.hasPrefix("NIO-ELT") == true
        }
        guard let thread else { throw BenchmarkError("\(server.name) has no event loop thread") }
        (self.server, folder) = (server, "\(process)/task/\(thread)")
        let rest = processors.dropFirst().map(String.init).joined(separator: ",")
        for words in [
            ["-apc", rest, "\(getpid())"], ["-apc", rest, "\(server.processes[0])"],
            ["-pc", "\(processors[0])", thread],
        ] {
            try ChildProcess.run("/usr/bin/env", ["taskset"] + words, logPath: "\(server.directory)/taskset.log")
        }
    }

    /// Returns the running totals, in the order of `figures`.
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
