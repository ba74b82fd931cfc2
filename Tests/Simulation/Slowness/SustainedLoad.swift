import CoreTypes
import PosixIO
import ReplicaEngine
import TestDoubles
import ZooKeeperWire

/// Writes at a fixed rate, whatever the latency, while disks or links are slow. A bystander on each replica opens a session and
/// writes once, again and again. Each of those steps must take at most two commits, and no connection may be closed.
final class SustainedLoad {
    enum Condition: String, CaseIterable, Sendable {
        /// Every sync takes 700 ms.
        case slowDisks
        /// The last replica is 200 ms away from the others.
        case distantServer
        /// A follower returns after an absence, and each read of a disk takes 50 ms.
        case slowLogReads

        init?(_ options: WorldOptions) {
            guard options.isLoaded else { return nil }
            self = options.replicaCount < 3 ? .slowDisks : Self.allCases[Int(options.seed % 3)]
        }

        var writesPerSecond: UInt64 { self == .distantServer ? 2_000 : 500 }
        var end: SimulatedTime { SimulatedTime(rawValue: self == .slowDisks ? 30_000_000 : 12_000_000) }
    }

    private struct Bystander {
        var link: ProgramLink
        var since: SimulatedTime
        var hasWritten = false
    }

    let condition: Condition
    private unowned let world: World
    private var writers: [ProgramLink] = []
    private var bystanders: [Int: Bystander] = [:]
    private var writeCount = 0
    private var absent: SimulatedReplica?
    /// By replica, the reads of its disk that have been accounted for.
    private var readCounts: [Int: (runCount: Int, count: Int)] = [:]

    static let readMicroseconds: UInt64 = 50_000
    private static let writerCount = 12
    private static let absenceMicroseconds: UInt64 = 2_000_000

    init?(_ world: World) {
        guard let condition = Condition(world.options) else { return nil }
        self.world = world
        self.condition = condition
    }

    /// The cluster has a leader by then.
    var start: SimulatedTime { SimulatedTime(rawValue: 3_000_000 + world.delay(ofCommits: 5)) }

    func act() {
        guard world.phase == .safety else { return stop() }
        world.schedule(.loadActs, after: world.generator.around(1_000_000 / condition.writesPerSecond))
        if writers.isEmpty { begin() }
        write()
        for replica in world.replicas where replica !== absent { visit(replica) }
    }

    private func begin() {
        if condition == .slowLogReads, let follower = world.replicas.last(where: { $0 !== world.leader }) {
            absent = follower
            world.crash(follower)
            world.schedule(.restart(follower.place), after: Self.absenceMicroseconds)
        }
        let distant = condition == .distantServer ? world.replicas.last : nil
        if let distant, distant === world.leader { distant.engine?.transferLeadership() }
        let hosts = world.replicas.filter { $0 !== absent && $0 !== distant }
        writers = (0..<Self.writerCount).map { number in
            let link = ProgramLink(to: hosts[number % hosts.count], isSuper: true)
            link.call(.create) { $0.append(createRequest: Self.path(of: number), data: []) }
            return link
        }
    }

    /// The checkers of the history ignore these znodes.
    private static func path(of number: Int) -> String { "/zookeeper/load-\(number)" }

    /// A read follows every fourth write of a connection. It must show that write, and no later one.
    private func write() {
        let (round, number) = writeCount.quotientAndRemainder(dividingBy: Self.writerCount)
        let link = writers[number]
        let path = Self.path(of: number)
        let data = Array("\(round)".utf8)
        writeCount += 1
        guard !link.isClosed else { return fail("a writer loses its connection") }
        link.call(.setData) { $0.append(setDataRequest: path, data: data, version: -1) }
        guard round % 4 == 0 else { return }
        link.call(.getData) {
            $0.append(pathRequest: path, watch: false)
        } completion: { [unowned world] header, body in
            var reader = JuteReader(body)
            if header.error == .ok, let read = try? reader.requiredString(), [UInt8](copying: read) == data { return }
            world.fail(.safety, "a read of \(path) does not show the preceding write of its connection")
        }
    }

    private func visit(_ replica: SimulatedReplica) {
        var bystander = bystanders[replica.place] ?? Bystander(link: ProgramLink(to: replica), since: world.now)
        let most = 100_000 + world.delay(ofCommits: 2)
        if bystander.link.isClosed { return fail("\(replica) disconnects a bystander") }
        if world.now > bystander.since.adding(microseconds: most) {
            return fail("a bystander of \(replica) waits for more than \(most) us")
        }
        if bystander.link.isIdle, bystander.hasWritten {
            bystander.link.close()
            bystander = Bystander(link: ProgramLink(to: replica), since: world.now)
        } else if bystander.link.isIdle {
            bystander.since = world.now
            bystander.hasWritten = true
            bystander.link.call(.delete) {
                $0.append(pathRequest: "/zookeeper/absent")
                $0.append(bigEndian: Int32(-1))
            }
        }
        bystanders[replica.place] = bystander
    }

    private func stop() {
        for link in writers + bystanders.sorted(by: { $0.key < $1.key }).map(\.value.link) { link.close() }
        writers = []
        bystanders = [:]
    }

    // MARK: Slow reads

    /// Called after each event. A replica stands still for as long as its event loop has waited for reads.
    func chargeReads() {
        guard condition == .slowLogReads, world.phase == .safety else { return }
        for replica in world.replicas where replica !== absent {
            let count = takeReadCount(of: replica)
            if count > 0 { world.pause(replica, microseconds: UInt64(count) * Self.readMicroseconds) }
        }
    }

    /// The reads since the last call, without those of a start.
    @discardableResult
    func takeReadCount(of replica: SimulatedReplica) -> Int {
        let count = replica.disk.callCount(.read)
        let known = readCounts.updateValue((replica.runCount, count), forKey: replica.place)
        return known.map { $0.runCount == replica.runCount ? count - $0.count : 0 } ?? 0
    }

    private func fail(_ text: String) {
        world.fail(.liveness, "\(text) under sustained load (\(condition.rawValue)): \(world.situation)")
    }
}
