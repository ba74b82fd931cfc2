package import Consensus
package import CoreTypes
package import ReplicaEngine
import Synchronization

/// Connects replicas within one process, without sockets. Any two running replicas are connected unless one is
/// isolated.
///
/// Threading: any thread. Lock order: this object's lock, then the inbox lock of a replica's queues.
package final class InProcessPeers: Sendable {
    private struct Member {
        var queues: PeerQueues
        var identity: ReplicaIdentity
        var serverID: ServerID
    }

    /// A connection between two replicas. It is suspended while one of them has a full inbox.
    private struct Connection {
        var lower: ReplicaID
        var higher: ReplicaID
        /// The connection's number; 0 while it is suspended.
        var number: UInt64
        /// The replica whose inbox was full; `none` while connected.
        var waitsFor = ReplicaID.none

        func joins(_ replica: ReplicaID) -> Bool { lower == replica || higher == replica }
    }

    private struct State {
        var members: [Member] = []
        var connections: [Connection] = []
        var isolated: [ReplicaID] = []
        var connectionCount: UInt64 = 0

        func member(of replica: ReplicaID) -> Member? { members.first { $0.identity.replica == replica } }
    }

    private let state = Mutex(State())

    package init() {}

    /// Disconnects a replica from all others. This also applies if the replica starts later.
    package func isolate(_ replica: ReplicaID) {
        state.withLock { state in
            if !state.isolated.contains(replica) { state.isolated.append(replica) }
            Self.disconnectAll(of: replica, in: &state)
        }
    }

    /// Reconnects an isolated replica.
    package func rejoin(_ replica: ReplicaID) {
        state.withLock { state in
            guard state.isolated.contains(replica) else { return }
            state.isolated.removeAll { $0 == replica }
            Self.connectAll(to: replica, in: &state)
        }
    }

    // MARK: Endpoints

    /// - Returns: false if a replica with that ID is already present.
    func enter(_ queues: PeerQueues, as identity: ReplicaIdentity, serverID: ServerID) -> Bool {
        state.withLock { state in
            guard state.member(of: identity.replica) == nil else { return false }
            state.members.append(Member(queues: queues, identity: identity, serverID: serverID))
            Self.connectAll(to: identity.replica, in: &state)
            return true
        }
    }

    func leave(_ replica: ReplicaID) {
        state.withLock { state in
            Self.disconnectAll(of: replica, in: &state)
            state.members.removeAll { $0.identity.replica == replica }
        }
    }

    func carry(_ messages: OutgoingMessages, from replica: ReplicaID) {
        state.withLock { state in
            guard let sender = state.member(of: replica) else { return }
            var receivers: [PeerQueues] = []
            for item in messages.items {
                let index = state.connections.firstIndex { $0.number == item.connection && $0.joins(item.replica) }
                guard let index, let receiver = state.member(of: item.replica) else { continue }
                let body = unsafe messages.bytes.span.bytes.extracting(item.place)
                let isTaken = receiver.queues.received(body, from: sender.identity)
                if !isTaken { Self.hold(index, until: receiver, in: &state) }
                if !receivers.contains(where: { $0 === receiver.queues }) { receivers.append(receiver.queues) }
            }
            for queues in receivers { queues.announce() }
        }
    }

    func disconnect(_ replica: ReplicaID, connection: UInt64) {
        state.withLock { state in
            guard let index = state.connections.firstIndex(where: { $0.number == connection }) else { return }
            Self.notifyDisconnect(of: state.connections[index], in: state)
            state.connections.remove(at: index)
        }
    }

    func hasRoom(_ replica: ReplicaID) {
        state.withLock { state in
            for index in state.connections.indices where state.connections[index].waitsFor == replica {
                state.connections[index].waitsFor = .none
                Self.connect(index, in: &state)
            }
        }
    }

    // MARK: Internals

    private static func connectAll(to replica: ReplicaID, in state: inout State) {
        guard state.member(of: replica) != nil, !state.isolated.contains(replica) else { return }
        for other in state.members.map(\.identity.replica) where other != replica && !state.isolated.contains(other) {
            state.connections.append(Connection(lower: min(replica, other), higher: max(replica, other), number: 0))
            connect(state.connections.count - 1, in: &state)
        }
    }

    private static func connect(_ index: Int, in state: inout State) {
        let connection = state.connections[index]
        guard let lower = state.member(of: connection.lower), let higher = state.member(of: connection.higher) else {
            return
        }
        state.connectionCount += 1
        state.connections[index].number = state.connectionCount
        lower.queues.connected(higher.identity, serverID: higher.serverID, connection: state.connectionCount)
        higher.queues.connected(lower.identity, serverID: lower.serverID, connection: state.connectionCount)
        lower.queues.announce()
        higher.queues.announce()
    }

    private static func disconnectAll(of replica: ReplicaID, in state: inout State) {
        for connection in state.connections where connection.joins(replica) {
            notifyDisconnect(of: connection, in: state)
        }
        state.connections.removeAll { $0.joins(replica) }
    }

    /// Suspends a connection whose receiver has a full inbox, until the inbox has space again.
    private static func hold(_ index: Int, until receiver: Member, in state: inout State) {
        notifyDisconnect(of: state.connections[index], in: state)
        state.connections[index].number = 0
        state.connections[index].waitsFor = receiver.identity.replica
    }

    private static func notifyDisconnect(of connection: Connection, in state: State) {
        guard connection.number > 0 else { return }
        for (replica, other) in [(connection.lower, connection.higher), (connection.higher, connection.lower)] {
            guard let member = state.member(of: replica) else { continue }
            member.queues.disconnected(other)
            member.queues.announce()
        }
    }
}

/// Connects a replica with the others of its process.
package final class InProcessEndpoint: PeerEndpoint {
    private let peers: InProcessPeers
    private let replica: ReplicaID

    /// A replica with this ID is already present.
    package struct Taken: Error {}

    package init(_ peers: InProcessPeers, replica: ReplicaID) {
        self.peers = peers
        self.replica = replica
    }

    package func start(
        _ queues: PeerQueues, as identity: ReplicaIdentity, serverID: ServerID, cluster: ClusterID?,
        book: AddressBook, isGivenUp: () -> Bool
    )
        throws
    {
        guard peers.enter(queues, as: identity, serverID: serverID) else { throw Taken() }
    }

    package func follow(_ addresses: AddressBook) {}

    package func founded(_ cluster: ClusterID) {}

    package func carry(_ messages: OutgoingMessages) { peers.carry(messages, from: replica) }

    package func disconnect(_ replica: ReplicaID, connection: UInt64, reason: String) {
        peers.disconnect(replica, connection: connection)
    }

    package func queuesHaveRoom() { peers.hasRoom(replica) }

    package func stop() { peers.leave(replica) }
}
