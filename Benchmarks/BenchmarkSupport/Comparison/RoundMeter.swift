/// Measures the resources that a server, this tool and all other processes use during a round.
final class RoundMeter {
    private struct Sample {
        var server = ProcessUsage()
        var own = ProcessUsage.own
        var machine = ProcessorUse.now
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
        before = Sample(server: server.usage(), diskBytes: disk.writtenBytes())
    }

    func stop() {
        after = Sample(server: server.usage(), diskBytes: disk.writtenBytes())
        for (name, value) in server.counters() where !MeasuredServer.isStatistic(name) {
            if let earlier = counters[name], earlier != value { moved[name] = value - earlier }
        }
    }

    func round(_ result: LoadResult) -> RoundResult {
        let (used, generator) = (after.server.since(before.server), after.own.since(before.own))
        let busy = Int64(clamping: after.machine.busyNanoseconds - before.machine.busyNanoseconds)
        let known = Int64(clamping: used.processorNanoseconds + generator.processorNanoseconds)
        return RoundResult(
            result: result, server: server.processes.isEmpty ? nil : used, generator: generator,
            // The CPU time of an external server, or of a volume's kernel threads, cannot be distinguished from other load.
            othersNanoseconds: server.processes.isEmpty || !server.volumes.isEmpty ? 0 : UInt64(max(0, busy - known)),
            stolenNanoseconds: after.machine.stolenNanoseconds - before.machine.stolenNanoseconds,
            diskBytes: after.diskBytes.flatMap { end in before.diskBytes.map { end - $0 } }, counters: moved)
    }
}
