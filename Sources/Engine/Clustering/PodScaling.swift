package import ReplicaEngine

/// The membership decisions of the Helm chart, whose pods are the servers 1 to `replicas`. The article *0021* has the design.
package struct PodScaling {
    package struct Server {
        let id: Int
        let role: ServerState.Role
        let isCurrent: Bool

        package init(id: Int, role: ServerState.Role, isCurrent: Bool) {
            self.id = id
            self.role = role
            self.isCurrent = isCurrent
        }
    }

    /// A change of the server list. `participant` and `observer` add servers with that role.
    package enum Action: String { case participant, observer, promote, remove }

    /// What a deleted pod waits for.
    package enum StopCondition { case nothing, removal, permission }

    private let servers: [Server]
    /// The server whose view this is.
    package let own: Int
    private let hasStoredList: Bool
    private let isSettled: Bool

    /// - Parameter isSettled: whether `own` is ready, and no reconfiguration is in progress.
    package init(_ servers: [Server], own: Int, hasStoredList: Bool, isSettled: Bool) {
        self.servers = servers.filter { $0.role != .guest }
        self.own = own
        self.hasStoredList = hasStoredList
        self.isSettled = isSettled
    }

    /// The leader's next step towards one voter for each replica. A new server is an observer until all new servers have
    /// caught up, so a pod that never starts does not enlarge the quorum.
    package func step(replicas: Int) -> (action: Action, ids: [Int])? {
        guard replicas > 0 else { return nil }
        // Adding itself stores the leader's list, which then overrides each pod's own.
        guard hasStoredList else { return (.participant, [own]) }
        let listed = servers.filter { $0.role != .leaving }
        let missing = (1...replicas).filter { id in !listed.contains { $0.id == id } }
        if !missing.isEmpty { return (.observer, missing) }
        let kept = listed.filter { $0.id <= replicas }
        if kept.count < listed.count, kept.allSatisfy({ $0.role == .observer || $0.role == .voter && $0.isCurrent }) {
            return (.remove, listed.map(\.id).filter { $0 > replicas })
        }
        let new = kept.filter { $0.role == .observer }
        return !new.isEmpty && new.allSatisfy(\.isCurrent) ? (.promote, new.map(\.id)) : nil
    }

    /// - Parameter replicas: nil if the Kubernetes API does not answer. Any pod but the first may then be surplus.
    package func stopCondition(replicas: Int?) -> StopCondition {
        if let replicas, own > replicas { return replicas == 0 ? .nothing : .removal }
        // With one or two voters, every restart is an outage, and waiting cannot help.
        let toleratesFailure = servers.count { $0.role != .observer } > 2
        return toleratesFailure || replicas == nil && own > 1 ? .permission : .nothing
    }

    package func hasRemoved(_ id: Int) -> Bool { isSettled && !servers.contains { $0.id == id } }
}
