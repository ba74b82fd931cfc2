import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Stores that fail")
struct FailedStoresTests {
    @Test("if all stores fail at once, no server waits for a snapshot forever")
    func allFail() throws {
        let cluster = try TestCluster.serving()
        for replica in cluster.replicas { replica.engine?.storeFailed("the disk failed") }
        cluster.pass(milliseconds: 2_000)
        #expect(cluster.replicas.allSatisfy { $0.stopReason == nil && $0.engine?.isInstalling == true })
        cluster.skip(milliseconds: Installation.repairMillisecondsMax)
        cluster.wait("all stop") { cluster.replicas.allSatisfy { $0.stopReason?.hasPrefix("the disk failed") == true } }
    }

    @Test("a server gets a snapshot in time, although the last snapshots of all its peers have just failed")
    func donorsFailed() throws {
        let cluster = try TestCluster.serving()
        let failing = try #require(cluster.replicas.first { $0 !== cluster.leader })
        for donor in cluster.replicas where donor !== failing {
            donor.engine?.maintenance.jobs.snapshotEnded(.failure(MaintenanceFailure("no space")), files: [])
        }
        failing.engine?.storeFailed("the disk failed")
        #expect(failing.engine?.isInstalling == true)
        cluster.wait("the repair", milliseconds: 20_000) { failing.engine?.isInstalling == false }
        #expect(failing.stopReason == nil)
    }

    @Test("a sole voter does not wait for its observer")
    func soleVoter() throws {
        let cluster = try TestCluster.serving(count: 1, observers: 1)
        let voter = try #require(cluster.leader)
        voter.engine?.storeFailed("the disk failed")
        #expect(voter.stopReason == "the disk failed")
    }
}
