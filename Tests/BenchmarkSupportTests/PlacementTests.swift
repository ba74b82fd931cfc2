import Testing

@testable import BenchmarkSupport

@Suite("connection placement")
struct PlacementTests {
    private let addresses = [UInt16(1), 2, 3].map { ServerAddress(port: $0) }

    private func ports(_ placement: Placement, _ states: [String]) -> [UInt16]? {
        placement.choose(among: addresses, states: states)?.map(\.port)
    }

    @Test("the leader comes first, and the followers keep their order")
    func order() {
        let states = ["follower", "leader", "follower"]
        #expect(ports(.spread, states) == [2, 1, 3])
        #expect(ports(.leader, states) == [2])
        #expect(ports(.followers, states) == [1, 3])
    }

    @Test(
        "nothing is chosen while the replicas do not agree on one leader",
        arguments: [
            ["follower", "follower", "follower"], ["leader", "leader", "follower"],
            ["leader", "leaderelection", "follower"], ["unknown", "leader", "follower"],
        ])
    func noLeader(states: [String]) {
        for placement in Placement.allCases { #expect(ports(placement, states) == nil) }
    }

    @Test("the role and the program are parsed from srvr or mntr")
    func status() {
        let zooKeeper = ServerStatus("Zookeeper version: 3.9.3, built on today\nMode: follower\n")
        #expect(zooKeeper.role == "follower" && zooKeeper.isZooKeeper)
        let aviary = ServerStatus("zk_version\t3.9.0-aviary\nzk_server_state\tleader\n")
        #expect(aviary.role == "leader" && !aviary.isZooKeeper)
        #expect(ServerStatus("This ZooKeeper instance is not currently serving requests\n").role == nil)
    }
}
