import AviaryClient
import AviaryCommon
import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// After the faults, six clients with closures of different speeds empty one job queue. Priority must bound every claim's attempts.
final class QueueTrial {
    private unowned let world: World
    private let runtime: SimulatedRuntime
    private var claimed: Set<String> = []

    private static let path = "\(Tenant.root)/jobs"
    private static let clientCount = 6
    /// Each ticket ahead of a claim can cost it two attempts, and so can its own.
    private static let attemptCountMax = TicketQueue.conflictCount + 2 * clientCount

    init(_ world: World, runtime: SimulatedRuntime) {
        self.world = world
        self.runtime = runtime
    }

    func start() {
        runtime.spawn { [self] in
            // The servers regain their time for priority. Each abandoned ticket first holds it, which takes as long to regain.
            let ticketCount = world.replicas.compactMap { $0.engine?.read(PriorityTicket.all).count }.max() ?? 0
            let ticketSeconds = 2 * UInt64(TicketQueue.hold.components.seconds)
            try await runtime.letTimePass(microseconds: (7 + UInt64(ticketCount) * ticketSeconds) * 1_000_000)
            try await runtime.connect().write { transaction in
                for number in 10..<90 { try await transaction.put("\(Self.path)/\(number)", "job") }
            }
            for index in 0..<UInt64(Self.clientCount) {
                runtime.spawn { [self] in
                    let client = try await runtime.connect()
                    while try await claim(with: client, microseconds: index * 500) {}
                }
            }
        }
    }

    private func claim(with client: ZooKeeperClient, microseconds: UInt64) async throws -> Bool {
        var attemptCount = 0
        let job = try await client.write { transaction -> String? in
            attemptCount += 1
            guard let job = try await transaction.childNames(of: Self.path, limit: 1).first else { return nil }
            try await runtime.letTimePass(microseconds: microseconds)
            try await transaction.delete("\(Self.path)/\(job)")
            return job
        }
        if attemptCount > Self.attemptCountMax {
            world.fail(.liveness, "a claim ran \(attemptCount) times despite priority")
        }
        guard let job else { return false }
        world.counters.claimedJobs += 1
        if !claimed.insert(job).inserted { world.fail(.safety, "job \(job) was claimed twice") }
        return true
    }
}
