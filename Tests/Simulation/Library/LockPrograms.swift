import AviaryClient
import AviaryCommon
import CoreTypes

/// Programs that share a real `ZnodeLock`. No two may believe that they hold it in conflicting modes, and fencing tokens grow.
final class LockPrograms {
    private unowned let world: World
    private let runtime: SimulatedRuntime
    private var holders: [(holding: ZnodeLock.Holding, isShared: Bool)] = []
    private var exclusiveToken: Int64 = 0

    init(_ world: World, runtime: SimulatedRuntime) {
        self.world = world
        self.runtime = runtime
    }

    func start() {
        for _ in 0..<3 {
            runtime.spawn { [self] in
                while world.phase == .safety {
                    try? await contend()
                    try await runtime.letTimePass(microseconds: 100_000)
                }
            }
        }
    }

    private func contend() async throws {
        let timeout = Int(world.plan.sessionTimeoutMilliseconds)
        let lock = ZnodeLock(try await runtime.connect(), "\(Tenant.root)/lock", sessionTimeoutMilliseconds: timeout)
        while world.phase == .safety {
            let isShared = runtime.random.oneIn(3)
            let holding = try await lock.acquire(shared: isShared || world.options.mutant == .lockAlwaysShared)
            check(holding, isShared: isShared)
            holders.append((holding, isShared))
            defer { holders.removeAll { $0.holding === holding } }
            // Some holders outlast their sessions.
            try await runtime.letTimePass(
                microseconds: runtime.random.around(runtime.random.oneIn(8) ? UInt64(timeout) * 1_000 : 100_000))
            try await holding.release()
        }
    }

    private func check(_ holding: ZnodeLock.Holding, isShared: Bool) {
        guard holding.isHeld else { return }
        world.counters.libraryLocks += 1
        if holders.contains(where: { $0.holding.isHeld && !($0.isShared && isShared) }) {
            world.fail(.safety, "two programs hold the library's lock")
        }
        if holding.fencingNumber <= exclusiveToken {
            world.fail(.safety, "a fencing token is lower than an earlier one")
        }
        if !isShared { exclusiveToken = holding.fencingNumber }
    }
}
