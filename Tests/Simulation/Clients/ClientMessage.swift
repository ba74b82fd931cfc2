import CoreTypes
import ZooKeeperWire

/// A message from a simulated client to its replica. Messages arrive in order and without loss until the connection
/// breaks.
enum ClientMessage {
    /// The first message of a connection.
    case connect(ConnectRequest)
    /// An operation, identified by its index in the history.
    case operation(Int)
    /// The watches that the client had on its previous connection.
    case watches([KeptWatch], relativeTo: Zxid)
    case ping
    case close
    /// The connection breaks.
    case end
}

/// A message from a replica to a simulated client.
enum ReplicaMessage {
    case connected(SessionID, SessionPassword)
    /// The session has ended, so the connection is refused.
    case refused
    case answer(Int, Zxid, [ActionResult])
    /// The operation was not executed and never will be.
    case refusal(Int)
    case event(PathID, WatchEventType, Zxid)
    /// The reply to a ping, or to another request that is not in the history.
    case pong
    /// An event of a persistent watch. The history does not have these.
    case notification
    /// The session was closed at the client's request.
    case closed
    /// The connection breaks.
    case end
}

/// The client's record of a watch.
struct KeptWatch: Equatable {
    enum Kind: Equatable {
        case data
        /// A watch on a znode that did not exist.
        case exist
        case child
    }

    var path: PathID
    var kind: Kind

    /// Whether an event of this type triggers and consumes the watch.
    func isFired(by type: WatchEventType) -> Bool {
        switch type {
        case .nodeCreated, .nodeDataChanged: kind != .child
        case .nodeDeleted: true
        case .nodeChildrenChanged: kind == .child
        case .none, .dataWatchRemoved, .childWatchRemoved, .persistentWatchRemoved: false
        }
    }
}
