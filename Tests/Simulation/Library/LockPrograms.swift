import AviaryClient
import AviaryCommon
import CoreTypes

/// Programs that share a real `ZnodeLock`. No two may believe that they hold it in conflicting modes, fencing tokens grow, and no
/// fenced write of a former holder follows a write of the next.
final class LockPrograms {
    private unowned let world: World
    private let runtime: SimulatedRuntime
    private var holders: [(holding: ZnodeLock.Holding, isShared: Bool)] = []
    private var exclusiveToken: Int64 = 0
    /// The highest token whose write was acknowledged.
    private var writtenToken: Int64 = 0

    /// Exclusive holders store their tokens in it.
    private static let path = "\(Tenant.root)/lock"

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
        let client = try await runtime.connect()
        let lock = ZnodeLock(client, Self.path, sessionTimeoutMilliseconds: timeout)
        while world.phase == .safety {
            let isShared = runtime.random.oneIn(3)
            let holding = try await lock.acquire(shared: isShared || world.options.mutant == .lockAlwaysShared)
            check(holding, isShared: isShared)
            holders.append((holding, isShared))
            defer { holders.removeAll { $0.holding === holding } }
            if !isShared { try await write(as: holding, client) }
            // Some holders outlast their sessions.
            try await runtime.letTimePass(
                microseconds: runtime.random.around(runtime.random.oneIn(8) ? UInt64(timeout) * 1_000 : 100_000))
            // The others lose their lock, so that the writes of their closures stay fenced.
            let isReleased = !holding.fencingToken.isMultiple(of: 3)
            if isReleased { try await holding.release() } else { try await holding.session.close() }
            guard !isShared, runtime.random.oneIn(2) else { continue }
            // A write that was delayed until the next holder has the lock.
            runtime.spawn { [self] in
                try await runtime.letTimePass(microseconds: runtime.random.around(50_000))
                if world.phase == .safety { try await write(as: holding, client, isInClosure: !isReleased) }
            }
        }
    }

    private func write(as holding: ZnodeLock.Holding, _ client: ZooKeeperClient, isInClosure: Bool = false) async throws
    {
        let text = "\(holding.fencingToken)"
        if world.options.mutant == (isInClosure ? .closureWritesUnfenced : .lockWritesUnfenced) {
            try await client.set(Self.path, text)
        } else if isInClosure {
            let isPlain = runtime.random.oneIn(2)
            try await holding.scope.run {
                if isPlain { try await client.set(Self.path, text) }
                if !isPlain { try await client.write { try await $0.set(Self.path, text) } }
            }
        } else if runtime.random.oneIn(2) {
            try await holding.set(Self.path, text)
        } else {
            try await holding.write { try await $0.set(Self.path, text) }
        }
        writtenToken = max(writtenToken, holding.fencingToken)
        let least = writtenToken
        guard let stored = try await client.get(Self.path, .linearizable).text.flatMap({ Int64($0) }), stored < least
        else { return }
        world.fail(.safety, "the write of the holder \(stored) has followed that of the holder \(least)")
    }

    private func check(_ holding: ZnodeLock.Holding, isShared: Bool) {
        guard holding.isHeld else { return }
        world.counters.libraryLocks += 1
        if holders.contains(where: { $0.holding.isHeld && !($0.isShared && isShared) }) {
            world.fail(.safety, "two programs hold the library's lock")
        }
        if holding.fencingToken <= exclusiveToken {
            world.fail(.safety, "a fencing token is lower than an earlier one")
        }
        if !isShared { exclusiveToken = holding.fencingToken }
    }
}
