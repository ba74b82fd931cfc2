import CoreTypes
import Gateway
import ReplicaEngine
import ZooKeeperWire

/// Connects to the replicas that are in read-only mode. They must answer reads, and refuse writes and `sync`. A replica
/// must also never have read-only and ordinary sessions at the same time.
final class ReadOnlyVisitor {
    private unowned let world: World
    private var link: ProgramLink?

    init(_ world: World) { self.world = world }

    /// Called at each maintenance event.
    func visit(_ replica: SimulatedReplica, _ gateway: WireGateway) {
        if Set(gateway.connections.all.filter { $0.phase == .served }.map(\.isReadOnly)).count > 1 {
            world.fail(.safety, "\(replica) serves read-only and ordinary sessions at once")
        }
        if link?.isOver == true { link.take()?.close() }
        guard let link else {
            if gateway.sessions.isReadOnly { link = ProgramLink(to: replica, isReadOnlyAllowed: true) }
            return
        }
        guard link.isIdle, link.response?.isReadOnly == true else { return }
        link.call(.setData) {
            $0.append(setDataRequest: "/a", data: [], version: -1)
            WriteTag.forbidden.append(to: $0)
        } completion: { [unowned self] header, _ in
            expect(header.error == .notReadOnly, "a write")
        }
        link.call(.sync) {
            $0.append(pathRequest: "/")
        } completion: { [unowned self] header, _ in
            expect(header.error == .notReadOnly, "a sync")
        }
        link.call(.exists) {
            $0.append(pathRequest: "/", watch: false)
        } completion: { [unowned self] header, _ in
            expect(header.error == .ok, "a read")
            world.counters.readOnlyReads += 1
        }
    }

    private func expect(_ isRight: Bool, _ request: String) {
        if !isRight { world.fail(.safety, "a read-only session got the wrong reply to \(request)") }
    }
}
