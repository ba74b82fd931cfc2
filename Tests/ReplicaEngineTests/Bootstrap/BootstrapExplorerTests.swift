import CoreTypes
import Testing

@Suite("Bootstrap, in every order of events")
struct BootstrapExplorerTests {
    @Test("three replicas form one cluster in every order of connections, reads and writes")
    func withoutFaults() {
        let explorer = BootstrapExplorer(BootstrapWorld(crashes: 0, wipes: 0))
        #expect(explorer.flaw == nil)
        #expect(explorer.restCount > 0)
    }

    @Test("three replicas form one cluster despite a crash between any two steps")
    func crashCampaign() {
        let explorer = BootstrapExplorer(BootstrapWorld(crashes: 1, wipes: 0))
        #expect(explorer.flaw == nil)
    }

    @Test("a directory lost between any two steps is never mistaken for its predecessor")
    func wipeCampaign() {
        let explorer = BootstrapExplorer(BootstrapWorld(crashes: 0, wipes: 1))
        #expect(explorer.flaw == nil)
    }

    @Test(
        "a standalone server grows into a cluster with any ID, despite a crash or a lost directory",
        arguments: [(0, 1), (2, 0)])
    func aloneCampaign(replica: Int, wipes: Int) {
        let explorer = BootstrapExplorer(BootstrapWorld(crashes: 1 - wipes, wipes: wipes, alone: replica))
        #expect(explorer.flaw == nil)
        #expect(explorer.restCount > 0)
    }

    @Test("a standalone server forms a cluster with two empty ones, whatever its ID", arguments: [0, 2])
    func alone(replica: Int) {
        let explorer = BootstrapExplorer(BootstrapWorld(crashes: 0, wipes: 0, alone: replica))
        #expect(explorer.flaw == nil)
        #expect(explorer.restCount > 0)
    }

    @Test("the invariants hold under several faults in random order", arguments: [1, 2])
    func manyFaults(wipes: Int) {
        for seed in 0..<2_000 {
            var random = SplitMix64(seed: UInt64(seed))
            var world = BootstrapWorld(crashes: 3, wipes: wipes)
            while world.violation.isEmpty {
                let faults = world.faults
                let choices = !faults.isEmpty && random.next() % 6 == 0 ? faults : world.actions
                guard let action = choices.randomElement(using: &random) else { break }
                world.take(action)
            }
            let flaw = world.violation.isEmpty ? world.flawAtRest : world.violation
            #expect(flaw == nil, "seed \(seed)")
        }
    }

    @Test("the exploration detects a record that is sent before it is durable")
    func tellsEarly() {
        let explorer = BootstrapExplorer(BootstrapWorld(crashes: 0, wipes: 0, mutation: .tellsEarly))
        #expect(explorer.flaw == "a record is told of before it is durable")
    }

    @Test("the exploration detects facts of a lost directory that are read after its successor connected")
    func readsOldConnections() {
        let explorer = BootstrapExplorer(BootstrapWorld(crashes: 0, wipes: 1, mutation: .readsOldConnections))
        #expect(explorer.flaw == "nobody is founded" || explorer.flaw == "no quorum is founded")
    }
}
