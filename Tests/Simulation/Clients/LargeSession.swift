import CoreTypes
import ZooKeeperWire

/// Ends a session with so many ephemerals that their clean-up takes many steps, and lists their parent meanwhile. The list
/// must show all of a session's ephemerals or none.
final class LargeSession {
    private unowned let world: World
    private var links: (owner: ProgramLink, lister: ProgramLink)?
    private var hasCreated = false
    private var nextStart = SimulatedTime(rawValue: 0)

    /// The checkers of the history ignore this subtree.
    private static let parent = "/zookeeper/crowd"
    /// With steps of one znode, a list waits for a clean-up of more than 128.
    private static let ephemeralCount = 130
    /// The steps in which a server creates and deletes the ephemerals, and delivers their events.
    static let stepCount = UInt64(4 * ephemeralCount)

    init(_ world: World) { self.world = world }

    /// Called at each maintenance event.
    func visit(_ replica: SimulatedReplica) {
        guard world.options.hasLargeSessions else { return }
        guard let (owner, lister) = links else {
            guard world.phase == .safety, world.now >= nextStart else { return }
            links = (ProgramLink(to: replica, isSuper: true), ProgramLink(to: replica))
            (hasCreated, nextStart) = (false, world.now.adding(microseconds: 2_000_000))
            return
        }
        if lister.isOver {
            links = nil
            for link in [owner, lister] { link.close() }
        } else if owner.isIdle, lister.isIdle, !exchange(&hasCreated, with: true) {
            createAndClose(owner)
        }
    }

    private func createAndClose(_ owner: ProgramLink) {
        owner.call(.create) { $0.append(createRequest: Self.parent, data: []) }
        owner.call(.multi) { body in
            for _ in 0..<Self.ephemeralCount {
                MultiHeader(operation: .create, error: ErrorCode(rawValue: -1)).encode(into: body)
                body.append(createRequest: Self.parent + "/", data: [], mode: .ephemeralSequential)
            }
            MultiHeader.end.encode(into: body)
        }
        owner.call(.closeSession, completion: { [unowned self] _, _ in list() })
    }

    private func list() {
        links?.lister.call(.getChildren) {
            $0.append(pathRequest: Self.parent, watch: false)
        } completion: { [unowned world] header, body in
            guard header.error == .ok else { return }
            let count = Int(body.integer(bigEndianAt: 0, Int32.self))
            if count % Self.ephemeralCount != 0 {
                world.fail(.safety, "a list shows \(count) ephemerals of large sessions")
            }
        }
    }
}
