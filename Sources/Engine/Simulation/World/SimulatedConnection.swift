import CoreTypes
import ReplicaEngine
import ZooKeeperWire

/// The replica's side of a simulated client connection. It uses the server's ordering rules, but no wire encoding.
/// `World` delivers the messages. A request's xid is its operation's index in the history.
final class SimulatedConnection {
    /// The xids of requests that are not in the history.
    enum OtherRequest {
        static let close: Int32 = -1
        /// The xid of the second copy of a command that the injected bug `Mutant.submitTwice` submits twice.
        static let copy: Int32 = -2
    }

    let number: Int
    let client: Int
    /// The index of the replica.
    let replica: Int
    var machine = ConnectionStateMachine()
    var lease: SessionLease?
    /// The replica's clock when it took the connect request.
    var connectedAt = Tick(rawValue: 0)
    /// The messages that wait until the lease allows sending.
    var withheld: [ReplicaMessage] = []
    /// When the replica last took a request.
    var takenAt = SimulatedTime.zero
    /// The client's messages are lost, while a persistent watch keeps sending it events.
    var isMuted = false
    /// The client has stopped without closing the connection.
    var isFrozen = false
    /// The children that the last list of a recipe found; nil if their parent did not exist.
    var listing: [String]?
    var attachment = AttachmentID.none
    /// The number of the engine's batch that contains this connection's most recent command or barrier (a request to be
    /// notified once the replica has caught up).
    var lastBatchNumber: UInt64 = 0
    /// The messages that have arrived but wait for a later event-loop iteration.
    var postponed: [ClientMessage] = []
    /// The replica takes none of those messages before this time.
    var heldUntil = SimulatedTime.zero
    /// The arrival times of the last message to the replica and of the last message to the client.
    var lastArrivalAtReplica = SimulatedTime.zero
    var lastArrivalAtClient = SimulatedTime.zero

    init(number: Int, client: Int, replica: Int) {
        self.number = number
        self.client = client
        self.replica = replica
    }

    var phase: ConnectionStateMachine.Phase { machine.phase }
    var session: SessionID { machine.session }
    var timeoutMilliseconds: UInt32 { machine.timeoutMilliseconds }
}
