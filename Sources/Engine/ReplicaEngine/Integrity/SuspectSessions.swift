internal import CoreTypes
internal import PeerWire
internal import SystemPackage
internal import ZnodeTree

/// Finds the sessions that an outvoted replica may have answered from its wrong tree, and announces them to its peers until
/// they have ended. `Revocations` acts on them.
final class SuspectSessions {
    private let diagnostics: Diagnostics
    private let directory: DataDirectory
    private let shared: SharedTree
    private let links: PeerLinks
    private let slots: Slots
    private let cluster: ClusterView
    private let deferred: DeferredWork

    /// The sessions that this process run hosts. The tree is ahead of this set while a delivery is paused.
    private var hosted: Set<SessionID> = []
    /// The slot in which each session left this replica, until a quorum confirms the tree at that slot or a later one.
    private var departures: [SessionID: Slot] = [:]
    /// The departures that the last confirmation cleared. The history hash of a slot is compared after its digest.
    private var lastCleared: [SessionID] = []
    private var file = SuspectsFile()

    /// A `SessionMessage.confirmation` with this number lists suspects. No report has it.
    static let reportNumber: UInt64 = 0
    private static let countPerMessage = 4_096

    init(state: EngineState, deferred: DeferredWork) {
        diagnostics = state.diagnostics
        directory = state.parts.directory
        shared = state.parts.shared
        links = state.links
        slots = state.slots
        cluster = state.cluster
        self.deferred = deferred
    }

    var all: Set<SessionID> { file.sessions }

    /// Restores the suspects of an earlier run.
    func load() {
        guard let saved = SuspectsFile.read(in: directory) else {
            return diagnostics.log(
                "cannot read the suspect sessions; expire this server's former sessions and delete the file",
                ["path": directory.path.appending(entry: .suspects)])
        }
        file = saved
    }

    /// Called after a session command was applied.
    func follow(_ event: SessionEvent) {
        guard cluster.isClustered, event.attachment.replica == cluster.own, !event.isHidden else { return }
        switch event.kind {
        case .opened, .attached: hosted.insert(event.session)
        case .moved, .closed, .expired:
            // A session that has ended in a wrong tree may be open in the right one.
            hosted.remove(event.session)
            departures[event.session] = deferred.isWithinSlot ? slots.applied.next : slots.applied
        case .refused: break
        }
    }

    func treeConfirmed(at slot: Slot) {
        lastCleared = departures.compactMap { $0.value <= slot ? $0.key : nil }
        for session in lastCleared { departures[session] = nil }
    }

    /// Called after a snapshot has replaced the tree.
    func reset() {
        hosted = []
        departures = [:]
        lastCleared = []
    }

    /// Makes every session a suspect that this replica has hosted since its tree was last confirmed. Call it before
    /// recording the mismatch, because a start with that record replaces the tree without another comparison.
    func outvoted(byHistory: Bool) {
        let attached = shared.withLock { $0.openSessions }.filter {
            $0.attachment.replica == cluster.own && !$0.isHidden
        }
        let found = hosted.union(attached.map(\.id)).union(departures.keys).union(byHistory ? lastCleared : [])
        guard !found.isSubset(of: all) else { return }
        file.sessions.formUnion(found)
        diagnostics.log("revoking the sessions that may have seen a wrong tree", ["sessions": found.count])
        announce()
        links.flush()
        do {
            try file.write(in: directory)
        } catch {
            diagnostics.log("cannot record the suspect sessions, so a restart would forget them", ["error": error])
        }
    }

    func announce() {
        let sessions = all.sorted()
        let payload = links.scratch
        for start in stride(from: 0, to: sessions.count, by: Self.countPerMessage) {
            let piece = sessions[start...].prefix(Self.countPerMessage)
            payload.removeAll()
            for session in piece { payload.append(littleEndian: session.rawValue) }
            let message = SessionMessage.confirmation(number: Self.reportNumber, count: UInt32(piece.count))
            for peer in links.connected {
                links.send(.sessions(message), payload: payload.bytes, to: peer)
            }
        }
    }

    func forget(ended session: SessionID) {
        if file.sessions.remove(session) != nil, all.isEmpty { SuspectsFile.remove(in: directory) }
    }
}
