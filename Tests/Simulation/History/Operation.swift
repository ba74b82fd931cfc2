package import CoreTypes
package import ZooKeeperWire

/// One request of one client, from its invocation to its response.
package struct Operation: Hashable, Sendable {
    package enum Outcome: UInt8, Sendable {
        /// No reply arrived. The operation may have been executed, may be executed later, or never.
        case unknown
        /// The operation was executed, successfully or with an error.
        case answered
        /// The reply says that the operation was not executed and never will be. It has no zxid.
        case refused
    }

    package var client: UInt32
    package var session: SessionID
    /// The replica that the client sent the request to.
    package var replica: ReplicaID
    package var invoked: Step
    /// The simulation step at which the client received the reply, or `never` if no reply has arrived. Invariant: later
    /// than `invoked`.
    package var responded: Step = .never
    package var outcome: Outcome = .unknown
    package var isMulti: Bool
    /// Whether this is a read preceded by a sync. The pair counts as one linearizable operation.
    package var isSynced: Bool
    package var isWrite: Bool
    /// The zxid in the reply header: a write's own zxid, or the last zxid of the state that a read saw. `zero` until
    /// the reply arrives.
    package var zxid: Zxid = .zero
    /// The operation's range in `History.actions` and `History.results`. Invariant: never empty.
    package var actions: Range<Int>
}

/// The part of an operation that concerns one znode. Only a multi can have more than one action.
package struct Action: Hashable, Sendable {
    package enum Kind: UInt8, Sendable {
        case create, set, delete, check
        case get, exists, children

        /// Whether the action goes through the log and gets a zxid, even if it changes nothing.
        package var isWrite: Bool {
            switch self {
            case .create, .set, .delete, .check: true
            case .get, .exists, .children: false
            }
        }
    }

    package var kind: Kind
    /// For a sequential create, the path without its suffix.
    package var path: PathID
    /// The expected version for set, delete and check; -1 for any.
    package var version: Int32
    /// The data that a create or set writes, represented by the number that it encodes. Simulated clients write each
    /// number only once, so the number identifies the write.
    package var content: UInt64
    package var isEphemeral: Bool
    package var isSequential: Bool
    /// Whether a read sets a watch: a child watch for `children`, otherwise a data watch.
    package var setsWatch: Bool

    package init(
        _ kind: Kind, _ path: PathID, version: Int32 = -1, content: UInt64 = 0, isEphemeral: Bool = false,
        isSequential: Bool = false, setsWatch: Bool = false
    ) {
        self.kind = kind
        self.path = path
        self.version = version
        self.content = content
        self.isEphemeral = isEphemeral
        self.isSequential = isSequential
        self.setsWatch = setsWatch
    }
}

/// The result of an action. The action's kind determines which fields are valid.
package struct ActionResult: Hashable, Sendable {
    /// In a failed multi, actions before the failing one have `ok`, and later ones have `runtimeInconsistency`.
    package var error: ErrorCode
    /// For a `get` action: the data that was read, represented by the unique number that its writer encoded in it.
    package var content: UInt64 = 0
    /// The znode's data version. This field and `czxid`, `mzxid`, `cversion` and `owner` are valid for set, get and
    /// exists actions.
    package var version: Int32 = 0
    package var czxid: Zxid = .zero
    package var mzxid: Zxid = .zero
    /// The number of child creates and deletes, as in the wire format.
    package var cversion: Int32 = 0
    /// The session that owns an ephemeral; `none` for other znodes.
    package var owner: SessionID = .none
    /// The znode's number of children. Valid for a `children` action, and for every other action that returns a stat.
    package var childCount: Int32 = 0
    /// For a `children` action: an order-independent hash of the returned child list. It is the wrapping sum of
    /// `PathTable.hash` over the children's full paths.
    package var childrenDigest: UInt64 = 0
    /// For create: the returned path, including any sequence suffix.
    package var created: PathID = .none

    package init(_ error: ErrorCode = .ok) { self.error = error }
}

/// A replica's report that it executed an operation with a zxid. It reveals the outcome of operations whose clients
/// received no reply.
package struct Execution: Hashable, Sendable {
    /// The index in `History.operations`.
    package var operation: Int
    package var zxid: Zxid
    package var replica: ReplicaID

    package init(operation: Int, zxid: Zxid, replica: ReplicaID) {
        self.operation = operation
        self.zxid = zxid
        self.replica = replica
    }
}

/// A record that the state machine closed or expired a session.
package struct SessionEnd: Hashable, Sendable {
    package var session: SessionID
    /// The zxid of the command that closed or expired the session.
    package var zxid: Zxid
    /// Whether the session expired, as opposed to being closed by its client.
    package var isExpiry: Bool
    /// The earliest simulation step at which the state machine may have closed or expired the session. For a close, it
    /// is the step at which the client asked to close the session. For an expiry, it is the last step at which the
    /// session was known to be alive.
    package var invoked: Step

    package init(session: SessionID, zxid: Zxid, isExpiry: Bool, invoked: Step) {
        self.session = session
        self.zxid = zxid
        self.isExpiry = isExpiry
        self.invoked = invoked
    }
}

/// A watch event that a client received.
package struct WatchDelivery: Hashable, Sendable {
    package var session: SessionID
    package var path: PathID
    package var type: WatchEventType
    /// The zxid of the command that caused the event. `zero` if the event resulted from setting watches again after a
    /// reconnection.
    package var zxid: Zxid
    package var step: Step

    package init(session: SessionID, path: PathID, type: WatchEventType, zxid: Zxid, step: Step) {
        self.session = session
        self.path = path
        self.type = type
        self.zxid = zxid
        self.step = step
    }
}

/// A position in a simulation run. Every event in the cluster has a unique step, so steps give the exact real-time
/// order.
package struct Step: OrderedValue {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Later than every step. It is the response step of an operation that was never answered.
    package static var never: Step { Step(rawValue: .max) }
}
