import Testing

@testable import BenchmarkSupport

@Suite struct BottleneckTests {
    private func probe(_ version: String, _ role: String, sync: Double, write: Double, diskSync: Double? = nil)
        -> WriteLatency.Probe
    {
        WriteLatency.Probe(
            status: ServerStatus("Zookeeper version: \(version)\nMode: \(role)\n"), release: nil, ping: 1,
            syncRequest: 1 + sync,
            write: 1 + write, diskSync: diskSync)
    }

    @Test("a write is split into links and disk without metrics, although the programs' sync requests differ")
    func split() {
        let aviary = [
            probe("3.9-aviary", "leader", sync: 10, write: 14), probe("3.9-aviary", "follower", sync: 10, write: 24),
        ]
        let zooKeeper = [probe("3.9", "leader", sync: 0, write: 14), probe("3.9", "follower", sync: 10, write: 24)]
        for single in [WriteLatency(aviary), WriteLatency(zooKeeper)] {
            #expect(single.links == 15)
            #expect(single.disk == 4)
            #expect(Bottleneck.ofLatency(single).resource == .links)
        }
        #expect(!WriteLatency([zooKeeper[0]]).separatesLinks)
    }

    @Test("a sync request that waits for a busy disk does not count as a link")
    func busyDisk() {
        let single = WriteLatency([probe("3.9-aviary", "leader", sync: 40, write: 50, diskSync: 45)])
        #expect(Bottleneck.ofLatency(single).resource == .disk)
    }

    @Test("the limit on throughput follows the evidence")
    func throughput() {
        let single = WriteLatency([probe("3.9-aviary", "leader", sync: 10, write: 14)])
        func limit(_ load: Bottleneck.Saturation) -> Bottleneck.Resource {
            Bottleneck.ofThroughput(load, single).resource
        }
        #expect(limit(.init(writes: true, nanoseconds: 30)) == .links)
        #expect(limit(.init(writes: true, nanoseconds: 300, generatorShare: 0.95)) == .generator)
        #expect(limit(.init(writes: true, nanoseconds: 300, diskSync: 140)) == .disk)
        #expect(limit(.init(writes: true, nanoseconds: 300, diskSync: 4)) == .serverCPU)
        #expect(limit(.init(writes: true, nanoseconds: 300, diskSync: 4, isRateLimited: true)) == .rateLimit)
        #expect(limit(.init(writes: true, nanoseconds: 300, serverCores: 0.1)) == .disk)
        #expect(limit(.init(writes: false, nanoseconds: 300, serverCores: 0.22)) == .links)
        #expect(limit(.init(writes: false, nanoseconds: 300, serverCores: 0.22, otherCores: 1.5)) == .otherLoad)
        #expect(limit(.init(writes: false, nanoseconds: 30, serverCores: 1, diskSync: 140)) == .serverCPU)
    }

    @Test(
        "servers that fill the machine's cores are limited by the CPU, even if their queue is short",
        arguments: [false, true])
    func fullMachine(writes: Bool) {
        let single = WriteLatency([probe("3.9-aviary", "leader", sync: 10, write: 14)])
        func limit(serverCores: Double, machineCores: Int) -> Bottleneck.Resource {
            let load = Bottleneck.Saturation(
                writes: writes, nanoseconds: 1, generatorShare: 0.5, serverCores: serverCores, diskSync: 4,
                machineCores: machineCores)
            return Bottleneck.ofThroughput(load, single).resource
        }
        #expect(limit(serverCores: 1.15, machineCores: 2) == .serverCPU)
        #expect(limit(serverCores: 1.05, machineCores: 2) == .links)
        #expect(limit(serverCores: 1.15, machineCores: 8) == .links)
    }
}
