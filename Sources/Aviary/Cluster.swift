import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

extension MetadataStore {
    /// The interface for inspecting and reconfiguring this store's cluster.
    public var cluster: Cluster { Cluster(store: self) }
}

/// Reconfigures a running cluster.
///
/// ```swift
/// // The new replica has opened an empty directory, configured with the existing members and itself.
/// try await store.cluster.add(.init(number: 4, host: "10.0.0.4", peerPort: 2888))
/// try await store.cluster.remove(1)
/// ```
///
/// Any replica accepts a change. The call returns when the change is complete: new voters have caught up and vote, and
/// removed replicas can be closed and erased. The call waits if a new voter is not running. Limit the wait with
/// `MetadataStore.withTimeout`.
///
/// All calls throw `AviaryError`:
/// - `badArguments` if the change is invalid or the store is standalone.
/// - `notReady` if the new voters would not form a healthy quorum.
/// - `badVersion` if another change was made concurrently.
/// - `outcomeUnknown` if the call times out or its task is cancelled. The change continues in the background.
/// - `closed` if the store is closed.
public struct Cluster: Sendable {
    /// The state of one replica, as seen from the local replica.
    public struct Replica: Hashable, Sendable {
        /// The replica's number (its server ID).
        public var number: Int
        /// The replica's entry in the server list, or nil if the replica was removed or has not been added yet.
        public var member: ClusterConfiguration.Member?
        /// Whether the replica currently votes.
        public var isVoting: Bool
        /// Whether the replica is connected and up to date with the leader.
        public var isCurrent: Bool
    }

    /// A reconfiguration. It is applied atomically.
    public struct Change: Sendable {
        /// The members to add. An entry with an existing member's number updates that member's address or role (voter
        /// or observer).
        public var joining: [ClusterConfiguration.Member]
        /// The numbers of the members to remove.
        public var leaving: [Int]
        /// The preferred leaders, as groups of replica numbers in descending order of preference. Nil keeps the current
        /// setting.
        public var preferredLeaders: [[Int]]?
        /// The numbers of the replicas that must never become leader. Nil keeps the current setting.
        public var neverLeading: [Int]?
        /// The lease duration for linearizable reads, from 50 to 1000 ms. Zero disables leases. Nil keeps the current
        /// setting.
        public var leaseMilliseconds: Int?
        /// Whether to apply the change even if the new voters do not form a healthy quorum, which risks an outage.
        /// Replicas that the change removes accept no writes, but must keep running until the new voters have formed a
        /// quorum.
        public var risksOutage = false

        /// Creates a change that adds and removes members.
        public init(joining: [ClusterConfiguration.Member] = [], leaving: [Int] = []) {
            self.joining = joining
            self.leaving = leaving
        }
    }

    let store: MetadataStore

    /// Returns the members and any connected non-member replicas, sorted by number.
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

    /// Adds members, or updates the address or role of existing members.
    public func add(_ members: ClusterConfiguration.Member...) async throws(AviaryError) {
        try await apply(Change(joining: members))
    }

    /// Removes members. A removed replica rejects writes.
    public func remove(_ numbers: Int...) async throws(AviaryError) { try await apply(Change(leaving: numbers)) }

    /// Replaces one member with a new one, in a single change.
    public func replace(_ number: Int, with member: ClusterConfiguration.Member) async throws(AviaryError) {
        try await apply(Change(joining: [member], leaving: [number]))
    }

    /// Describes the steps of a change, one sentence per step, without applying it. Throws the error that `apply` would
    /// throw.
    public func steps(of change: Change) async throws(AviaryError) -> [String] { try await plan(change).steps }

    /// Applies a change and waits until it is complete.
    public func apply(_ change: Change) async throws(AviaryError) {
        let plan = try await plan(change)
        _ = try await store.write(.reconfig, "/zookeeper/config", in: store.own) { plan.command.append(to: $0) }
        while let awaited = try await store.onEngine({ engine, _ in engine.changeInProgress }) {
            if CallLimit.isOver || Task.isCancelled {
                throw AviaryError(
                    .outcomeUnknown,
                    "the reconfiguration is not complete yet and continues in the background: \(awaited)")
            }
            if let reason = try await store.onEngine({ engine, _ in engine.stopReason }) {
                throw AviaryError(.stopped, reason)
            }
            await Self.pause()
        }
    }

    /// Completes an upgrade that `StoreOptions.holdsUpgrades` holds, also in a standalone store. This ends rollback.
    ///
    /// - Throws: `notReady` unless all members run this release; `outcomeUnknown` if no quorum confirms it within ten seconds.
    public func finalizeUpgrade() async throws(AviaryError) {
        let deadline = ContinuousClock.now + .seconds(10)
        var isRequested = false
        while try await store.onEngine({ engine, _ in engine.commandVersion < engine.options.commandVersionMax }) {
            let isGivenUp = CallLimit.isOver || Task.isCancelled
            if isGivenUp, !isRequested { throw CallLimit.error("finalizeUpgrade") }
            let refusal = try await store.onEngine { engine, _ in
                let refusal = engine.stopReason ?? engine.finalizeRefusal
                if refusal == nil { engine.requestFinalize() }
                return refusal
            }
            isRequested = isRequested || refusal == nil
            if .now > deadline || isGivenUp {
                if let refusal, !isRequested { throw AviaryError(.notReady, "cannot finalize the upgrade: \(refusal)") }
                throw AviaryError(
                    .outcomeUnknown, "the upgrade may still be finalized, so do not roll back; call this again")
            }
            await Self.pause()
        }
    }

    /// Validates a change and plans its steps. If the engine refuses the change for a reason other than invalid
    /// arguments, this retries for up to two seconds, because a newly opened replica needs a moment to report that it
    /// is up to date.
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
                if Task.isCancelled { throw CallLimit.error("the reconfiguration") }
                if ContinuousClock.now > deadline || CallLimit.isOver { throw AviaryError(.notReady, refusal.reason) }
            }
            await Self.pause()
        }
    }

    private static func pause() async { try? await Task.sleep(for: .milliseconds(10)) }

    private func requireReplica() throws(AviaryError) {
        if store.isReplica { return }
        throw AviaryError(
            .badArguments, "the store is standalone; open it as replica 1 of a single-member cluster first")
    }
}

extension ServerChange {
    fileprivate init(_ change: Cluster.Change, of present: ServerList?) throws(ServerChangeRefusal) {
        func text(_ numbers: [Int]) -> String { numbers.map { "\($0)" }.joined(separator: ":") }
        if let member = change.joining.first(where: { $0.number < 0 }) {
            throw ServerChangeRefusal(.badArguments, "a member's number is 0 or more, not \(member.number)")
        }
        for number in change.leaving where present?.ids.contains(where: { $0.rawValue == number }) != true {
            throw ServerChangeRefusal(.badArguments, "replica \(number) is not a member")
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
