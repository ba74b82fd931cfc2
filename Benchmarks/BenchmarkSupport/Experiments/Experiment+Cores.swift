import Glibc
import ToolOutput

extension Experiment {
    /// Measures the engine loop's CPU time per request for each number of client loops. Afterwards, this process
    /// remains excluded from the first CPU.
    package func cores(loopCounts: [Int], workloads: [Workload]) throws -> Findings {
        let processors = MachineDescription.allowedProcessors
        guard processors.count > 1 else { throw BenchmarkError("this benchmark needs at least two CPUs") }
        let variants = loopCounts.map { recipes[0].setting("aviary.clientLoops", to: $0, named: "loops-\($0)") }
        return try on(variants).withServers(for: workloads) { comparison, findings in
            let engines = try comparison.servers.map { try EngineThread(of: $0, pinnedAmong: processors) }
            for workload in workloads {
                for server in comparison.servers { _ = try comparison.warmUp(server, workload) }
                for (round, index) in turns(of: variants.count, roundCount: options.roundCount) {
                    let server = comparison.servers[index]
                    let plan = try comparison.plan(server, workload, at: server.place(nil))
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
        let thread = ScratchDirectory.names(in: "\(process)/task").first {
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
        let usage = ProcessUsage(folder: folder) ?? ProcessUsage()
        return [
            Double(server.usage().processorNanoseconds), Double(usage.processorNanoseconds),
            Double(usage.readCallCount + usage.writeCallCount), Double(usage.wakeUpCount),
            server.counters()["zk_client_loop_crossings"] ?? 0,
        ]
    }
}
