internal import CoreTypes
internal import ZnodeTree

/// Delivers each executed command's watch events, result and session events. Afterwards, the gateways may execute reads.
///
/// This order gives two guarantees:
/// - A connection receives messages in zxid order. Commands are processed in that order, so a watch event follows the
///   replies to all earlier commands, and precedes the reply to the command that caused it.
/// - No event follows a reply that shows its change. A command's reply shows only that command, whose events were
///   already sent. A read sees all executed commands, so no read runs and no watch is set until `slotEnded`, when all
///   their events have been sent. For the same reason, a watch never fires for a change that its own read saw.
///
/// A delivery of very many events pauses. `ReplicaEngine.isDeliveryPaused` gives the rule for that time.
final class Delivery {
    private let diagnostics: Diagnostics
    private let output: ApplyOutput
    private let cluster: ClusterView
    private let gateways: Gateways
    private let acls: ACLChecks
    private let deferred: DeferredWork
    private let forwarder: Forwarder
    private let sessions: Sessions
    private let readPoints: ReadPoints

    /// The positions of the next items in `output`.
    @safe @exclusivity(unchecked) private var next = (result: 0, event: 0, sessionEvent: 0)
    /// The last executed command of the slot.
    @safe @exclusivity(unchecked) var lastCommandIndex: Int32 = -1
    @safe @exclusivity(unchecked) private(set) var isPaused = false
    /// The events and notifications that may follow before the next pause.
    @safe @exclusivity(unchecked) private var budget = 0
    private var fired = FiredWatches()

    init(state: EngineState, acls: ACLChecks, deferred: DeferredWork, forwarder: Forwarder, sessions: Sessions) {
        diagnostics = state.diagnostics
        output = state.output
        cluster = state.cluster
        gateways = state.gateways
        self.acls = acls
        self.deferred = deferred
        self.forwarder = forwarder
        self.sessions = sessions
        readPoints = state.readPoints
    }

    /// Whether a read that a gateway has already accepted needs the quota count in progress.
    var isReadAwaitingQuota: Bool { deferred.isCountingQuota && gateways.all.contains { $0.hasReadAwaitingQuota } }

    /// Called when the output is cleared.
    func reset() { (next, lastCommandIndex, isPaused) = ((0, 0, 0), -1, false) }

    func renewBudget(stepCost: Int, eventCountPerZnode: Int) {
        budget = min(stepCost, .max / eventCountPerZnode) * eventCountPerZnode
    }

    /// Returns false if the delivery has paused, and must be called again.
    ///
    /// - Parameter observer: its work on the commands comes first.
    func run(after observer: (any ApplyObserver)?) -> Bool {
        isPaused = observer?.continueWork(output) == false || !send() || isReadAwaitingQuota
        guard !isPaused else { return false }
        if gateways.isSlotEndAwaited {
            gateways.isSlotEndAwaited = false
            for gateway in gateways.all { gateway.slotEnded() }
        }
        return true
    }

    private func send() -> Bool {
        let output = output
        // There are no events if no watches are set.
        let hasEvents = next.event < output.events.count || next.sessionEvent < output.sessionEvents.count
        // Cache the gateway: results of one attachment are usually consecutive, and each lookup costs a retain.
        var (attachment, gateway) = (AttachmentID.none, gateways[.none])
        while next.result < output.results.count {
            let result = output.results[next.result]
            if hasEvents, !sendEvents(through: result.commandIndex, isBeforeResult: true) { return false }
            next.result += 1
            if case .repeated = result.outcome { diagnostics.counters.repeatedCommands += 1 }
            if case .gap = result.outcome { diagnostics.counters.refusedGaps += 1 }
            if result.attachment != attachment {
                (attachment, gateway) = (result.attachment, gateways[result.attachment])
            }
            guard gateway != nil, !cluster.isClustered || forwarder.completes(result) else { continue }
            if !readPoints.isEmpty { readPoints.remove(.init(attachment: attachment, sequence: result.sequence)) }
            gateway?.commandApplied(result, body: output.body(of: result))
        }
        return !hasEvents || sendEvents(through: lastCommandIndex, isBeforeResult: false)
    }

    /// - Parameter isBeforeResult: leaves out the session events of the last command, which follow its result.
    private func sendEvents(through commandIndex: Int32, isBeforeResult: Bool) -> Bool {
        let output = output
        while next.sessionEvent < output.sessionEvents.count {
            let event = output.sessionEvents[next.sessionEvent]
            if isBeforeResult, event.commandIndex >= commandIndex { break }
            guard fire(through: event.commandIndex) else { return false }
            next.sessionEvent += 1
            sessions.follow(event)
        }
        return fire(through: commandIndex)
    }

    private func fire(through commandIndex: Int32) -> Bool {
        let output = output
        while next.event < output.events.count, output.events[next.event].commandIndex <= commandIndex {
            guard budget > 0 else { return false }
            fire(output.events[next.event])
            next.event += 1
        }
        return true
    }

    private func fire(_ event: TreeEvent) {
        let output = output
        let path = output.path(of: event)
        gateways.watches.fire(event.type, path: path, into: &fired)
        budget -= 1 + fired.watchers.count
        guard !fired.isEmpty else { return }
        // The gateways use the ACL to decide which watchers may see the event. If ACL checks are skipped, they get an
        // empty ACL, which lets every watcher see it.
        let acl = output.acl(of: event)
        let checkedByteCount = acl.byteCount > 0 && acls.isSkipping ? 0 : acl.byteCount
        for (index, gateway) in gateways.all.enumerated() {
            let watchers = fired.watchers.filter { Int($0.rawValue & 3) == index }
            guard !watchers.isEmpty else { continue }
            gateway.watchFired(event, path: path, acl: acl.extracting(first: checkedByteCount), watchers: watchers)
        }
    }
}
