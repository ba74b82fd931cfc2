/// Measures the resources that a server, this tool and all other processes use during a round.
final class RoundMeter {
    private struct Sample {
        var server = ProcessUsage()
        var own = ProcessUsage.own
        var machine = ProcessorUse.now
        /// The processes that work for modeled volumes. Kernel threads come and go.
        var volumeWorkers: [Int32: ProcessUsage] = [:]
        var diskBytes: UInt64?
    }

    private let server: MeasuredServer
    private let disk: MachineDescription
    private var before = Sample()
    private var after = Sample()
    private var counters: [String: Double] = [:]
    private var moved: [String: Double] = [:]

    init(_ server: MeasuredServer) {
        self.server = server
        disk = MachineDescription(directory: server.directory)
    }

    func start() {
        counters = server.counters()
        before = sample()
    }

    func stop() {
        after = sample()
        for (name, value) in server.counters() where !MeasuredServer.isStatistic(name) {
            if let earlier = counters[name], earlier != value { moved[name] = value - earlier }
        }
    }

    private func sample() -> Sample {
        var sample = Sample(server: server.usage(), diskBytes: disk.writtenBytes())
        guard !server.volumes.isEmpty else { return sample }
        for process in Set(server.volumes.flatMap(\.processes)) {
            sample.volumeWorkers[process] = ProcessUsage(processes: [process])
        }
        sample.diskBytes = try? server.volumes.reduce(0) { $0 + UInt64(try $1.traffic().writtenBytes) }
        return sample
    }

    func round(_ result: LoadResult) -> RoundResult {
        let (used, generator) = (after.server.since(before.server), after.own.since(before.own))
        let busy = Int64(clamping: after.machine.busyNanoseconds - before.machine.busyNanoseconds)
        let volumes = after.volumeWorkers.map { $1.since(before.volumeWorkers[$0] ?? ProcessUsage()) }
        let known = Int64(clamping: ([used, generator] + volumes).reduce(0) { $0 + $1.processorNanoseconds })
        return RoundResult(
            result: result, server: server.processes.isEmpty ? nil : used, generator: generator,
            // The CPU time of an external server cannot be distinguished from other load.
            othersNanoseconds: server.processes.isEmpty ? 0 : UInt64(max(0, busy - known)),
            stolenNanoseconds: after.machine.stolenNanoseconds - before.machine.stolenNanoseconds,
            diskBytes: after.diskBytes.flatMap { end in before.diskBytes.map { end - $0 } }, counters: moved)
    }
}
