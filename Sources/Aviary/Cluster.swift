import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

extension MetadataStore {
    /// The replicas of this store's cluster, to be looked at and changed.
    public var cluster: Cluster { Cluster(store: self) }
}

/// Changes who the replicas are, while they serve.
///
/// ```swift
/// // The new program has opened an empty directory, with the members and itself in its configuration.
/// try await store.cluster.add(.init(number: 4, host: "10.0.0.4", peerPort: 2888))
/// try await store.cluster.remove(1)
/// ```
///
/// A change may be made at any replica. It returns when it is complete: new voters have caught up and vote, and who has left may
/// be closed and erased. That waits for a new voter that is not running; `MetadataStore.withTimeout` bounds the wait.
///
/// All calls throw `AviaryError`: `badArguments` (also of a store that stands alone); `notReady` if the voters would be no healthy
/// quorum; `badVersion` if somebody else made a change meanwhile; `outcomeUnknown` if the time is over, or the task cancelled, and the change goes on;
/// `closed`.
public struct Cluster: Sendable {
    /// One replica, as this one sees it.
    public struct Replica: Hashable, Sendable {
        /// Its number.
        public var number: Int
        /// What it is to be; nil if it is no member: it has left, or was not added yet.
        public var member: ClusterConfiguration.Member?
        /// Whether it has a vote now.
        public var isVoting: Bool
        /// Whether it is connected, and keeps up with the leader.
        public var isCurrent: Bool
    }

    /// What is to change, all of it or nothing.
    public struct Change: Sendable {
        /// Under a number that is there, a member gets another address, or becomes a voter or an observer.
        public var joining: [ClusterConfiguration.Member]
        /// Their numbers.
        public var leaving: [Int]
        /// Where the leader is to be: groups of numbers, the best first. Nil leaves it as it is.
        public var preferredLeaders: [[Int]]?
        /// Who is not to lead. Nil leaves it as it is.
        public var neverLeading: [Int]?
        /// How long a lease for linearizable reads lasts, 50 to 1000; 0 for none. Nil leaves it as it is.
        public var leaseMilliseconds: Int?
        /// Makes the change though the new voters are no healthy quorum: who leaves takes no writes, and must stay open until
        /// they are.
        public var risksOutage = false

        /// A change of members.
        public init(joining: [ClusterConfiguration.Member] = [], leaving: [Int] = []) {
            self.joining = joining
            self.leaving = leaving
        }
    }

    let store: MetadataStore

    /// The members, and whoever else is connected, by rising number.
    public func replicas() async throws(AviaryError) -> [Replica] {
        try requireReplica()
        return try await store.onEngine { engine, _ in engine.serverStates }.map { state in
            let number = state.id.rawValue
            let member = (state.entry?.member).map {
                ClusterConfiguration.Member(
                    number: number, host: $0.host, peerPort: $0.peerPort, isObserver: $0.isObserver)
            }
            return Replica(
                number: number, member: member, isVoting: state.role == .voter || state.role == .leaving,
                isCurrent: state.health == .current)
        }
    }

    /// Adds members, or gives those that are there another address or role.
    public func add(_ members: ClusterConfiguration.Member...) async throws(AviaryError) {
        try await apply(Change(joining: members))
    }

    /// Removes members. Their stores refuse writes from then on.
    public func remove(_ numbers: Int...) async throws(AviaryError) { try await apply(Change(leaving: numbers)) }

    /// Gives the place of one member to a new one.
    public func replace(_ number: Int, with member: ClusterConfiguration.Member) async throws(AviaryError) {
        try await apply(Change(joining: [member], leaving: [number]))
    }

    /// What a change would do, a sentence each; throws what `apply` would refuse it with.
    public func steps(of change: Change) async throws(AviaryError) -> [String] { try await plan(change).steps }

    /// Makes a change.
    public func apply(_ change: Change) async throws(AviaryError) {
        let plan = try await plan(change)
        _ = try await store.write(.reconfig, "/zookeeper/config", in: store.own) { plan.command.append(to: $0) }
        while let awaited = try await store.onEngine({ engine, _ in engine.changeUnderWay }) {
            if CallLimit.isOver || Task.isCancelled {
                throw AviaryError(.outcomeUnknown, "the change goes on, and is not complete: \(awaited)")
            }
            if let reason = try await store.onEngine({ engine, _ in engine.stopReason }) {
                throw AviaryError(.stopped, reason)
            }
            await Self.pause()
        }
    }

    /// A replica that was opened a moment ago has not told the others yet that it keeps up: it is given a second or two.
    private func plan(_ change: Change) async throws(AviaryError) -> ServerChangePlan {
        try requireReplica()
        let deadline = ContinuousClock.now + .seconds(2)
        while true {
            let result = try await store.onEngine { engine, _ in
                Result { () throws(ServerChangeRefusal) in try engine.plan(ServerChange(change, of: engine.servers)) }
            }
            switch result {
            case .success(let plan): return plan
            case .failure(let refusal):
                if refusal.code == .badArguments { throw AviaryError(.badArguments, refusal.reason) }
                if Task.isCancelled { throw CallLimit.error("the change") }
                if ContinuousClock.now > deadline || CallLimit.isOver { throw AviaryError(.notReady, refusal.reason) }
            }
            await Self.pause()
        }
    }

    private static func pause() async { try? await Task.sleep(for: .milliseconds(10)) }

    private func requireReplica() throws(AviaryError) {
        if store.isReplica { return }
        throw AviaryError(
            .badArguments, "the store stands alone: open it with a cluster whose only member it is, number 1")
    }
}

extension ServerChange {
    fileprivate init(_ change: Cluster.Change, of present: ServerList?) throws(ServerChangeRefusal) {
        func text(_ numbers: [Int]) -> String { numbers.map { "\($0)" }.joined(separator: ":") }
        if let member = change.joining.first(where: { $0.number < 0 }) {
            throw ServerChangeRefusal(.badArguments, "a member's number is 0 or more, not \(member.number)")
        }
        for number in change.leaving where present?.ids.contains(where: { $0.rawValue == number }) != true {
            throw ServerChangeRefusal(.badArguments, "\(number) is no member")
        }
        let isInProcess = present?.servers.first?.member.host == ClusterConfiguration.Member.hostInProcess
        self.init(
            joining: change.joining.map { $0.entry(isInProcess: isInProcess).text },
            leaving: change.leaving.map { "\($0)" })
        risksOutage = change.risksOutage
        if let groups = change.preferredLeaders {
            let names = groups.indices.map { "choice\($0 + 1)" }
            joining += zip(names, groups).map { "\(ClusterPolicy.groupPrefix)\($0)=\(text($1))" }
            joining.append("\(ClusterPolicy.leadersKey)=\(names.joined(separator: ":"))")
        }
        if let numbers = change.neverLeading { joining.append("\(ClusterPolicy.neverLeadKey)=\(text(numbers))") }
        if let milliseconds = change.leaseMilliseconds { joining.append("\(ClusterPolicy.leaseKey)=\(milliseconds)") }
    }
}
