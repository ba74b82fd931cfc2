import CoreTypes
import ZooKeeperWire

/// A simulated client. It has a session and one connection at a time, and keeps the same state as ZooKeeper's client.
struct SimulatedClient {
    enum Phase {
        case away
        case connecting
        case served
        /// The client has asked to close its session.
        case closing
    }

    let index: Int
    var phase = Phase.away
    var session = SessionID.none
    var password = SessionPassword.zero
    /// The index in `World.links`.
    var connection: Int?
    /// Operations in flight, oldest first, with their send times.
    var outstanding: [(operation: Int, sentAt: SimulatedTime)] = []
    /// The highest zxid seen in a reply header.
    var lastZxid = Zxid.zero
    var watches: [KeptWatch] = []
    /// The paths whose second `nodeDeleted` event is still to come after their watches were restored.
    var deletedTwice: Set<PathID> = []
    var connectedAt = SimulatedTime.zero
    var lastSentAt = SimulatedTime.zero
    var lastHeardAt = SimulatedTime.zero
    /// Nil for an ordinary client. Otherwise the client only runs this recipe, and is idle most of the time.
    var recipe: Recipe?
    /// The client does not reconnect before this time.
    var awayUntil = SimulatedTime.zero
    /// The sequential znodes that the client created recently, newest last.
    var made: [PathID] = []
    /// Whether the client still needs an acknowledged write in the liveness phase, in which all faults have ended and
    /// every client must make progress.
    var owesWrite = false
    /// The paths that the client still has to read in the final phase, each after a sync.
    var finalReads: [PathID] = []

    var pingRule: PingRule { PingRule.allCases[index % PingRule.allCases.count] }

    init(index: Int, recipe: Recipe? = nil) { (self.index, self.recipe) = (index, recipe) }
}

/// The state of a session as seen from its client.
struct KnownSession {
    /// The last simulation step at which the client received a reply. The session was still alive at that step.
    var lastAnswer: Step
    var closeAsked: Step?
    var hasEnded = false
}
