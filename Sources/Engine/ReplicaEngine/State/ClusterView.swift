internal import Consensus
internal import CoreTypes

/// What this replica knows about the servers of its cluster: the members, the server list, the server IDs and the
/// removed servers.
///
/// It also translates between replica numbers, the one-byte internal IDs, and the server IDs that operators configure.
final class ClusterView {
    private let consensus: ConsensusDriver
    private let links: PeerLinks
    private let slots: Slots
    /// This replica.
    let own: ReplicaID
    /// Nil for a standalone server.
    let options: ReplicationOptions?
    let isClustered: Bool
    var identity: DirectoryIdentity
    /// The first slot of the newest membership; `none` for the initial one.
    @safe @exclusivity(unchecked) var newestFirstSlot = Slot.none
    /// The replicated server list, which is stored in the tree; nil until the first reconfiguration.
    private(set) var listedServers: ServerList?
    /// Whether this replica is missing from the server list or, if there is no list, from the membership.
    private var isUnlisted = false
    var addresses: AddressHistory
    @safe @exclusivity(unchecked) var removed = RemovedServers()
    /// The peers' latest report that this replica is not a member after `slot`, and when it arrived.
    private var reportedRemoval: (slot: Slot, received: Tick)?

    init(
        consensus: ConsensusDriver, links: PeerLinks, slots: Slots, parts: EngineParts
    ) {
        self.consensus = consensus
        self.links = links
        self.slots = slots
        identity = parts.identity
        own = parts.options.replica
        options = parts.options.cluster
        isClustered = options != nil
        addresses = AddressHistory(
            record: options?.servers == nil ? nil : AddressRecord.read(in: parts.directory),
            configured: options?.servers, own: own, hadData: parts.appliedSlot > .none)
    }

    // MARK: Members and the server list

    /// Adopts the server list that the tree holds.
    func adopt(_ list: ServerList?) {
        listedServers = list
        addresses.adopt(list, voters: voters, isMember: isMember(own))
        isUnlisted = list.map { $0[own] == nil } ?? !isMember(own)
        if isTaken(for: identity.serverID) { isUnlisted = true }
        for id in list?.ids ?? [] { links.noteListed(id) }
    }

    /// Whether the configured addresses replace those of the server list.
    var isDisplaced: Bool { addresses.hasMoved && listedServers != nil }

    /// The other members of the newest membership.
    var otherMembers: [ReplicaID] { members.map(\.identity.replica).filter { $0 != own } }

    /// The version of the replicated server list; 0 if there is none.
    var listedVersion: UInt64 { listedServers?.version ?? 0 }

    /// The effective server list: the replicated one if it exists, or else the servers in the local configuration that
    /// are members. Nil for a standalone server.
    var servers: ServerList? {
        if let listedServers { return listedServers }
        guard let configured = options?.servers else { return nil }
        let members = configured.servers.filter { isMember($0.member.replica) && !isTaken(for: $0.member.id) }
        return ServerList(members, policy: configured.policy)
    }

    var policy: ClusterPolicy { (listedServers ?? options?.servers)?.policy ?? ClusterPolicy() }

    /// Whether a replica belongs to any membership that governs a slot that is not applied yet.
    func isMember(_ replica: ReplicaID) -> Bool {
        consensus.state.memberships.contains { $0.membership.index(of: replica) != nil }
    }

    var newestMembership: Membership {
        guard let newest = inPlace(&consensus.state, { $0.memberships.last }) else {
            invariantBroken("a replica without a membership", #fileID, #line)
        }
        return newest.membership
    }

    /// The memberships that govern a slot that is not applied yet, oldest first.
    var activeMemberships: [Membership] { consensus.state.memberships.map(\.membership) }

    /// All members of the newest membership.
    var members: [Member] { newestMembership.members }

    /// The voters of the newest membership.
    var voters: [ReplicaID] { newestMembership.voters }

    /// False for a standalone server and a sole voter. Neither may depend on a peer: observers can be down, or can need
    /// a snapshot from this replica.
    var hasOtherVoters: Bool { voters != [own] }

    // MARK: Server IDs

    /// The ID to show for a replica. One that this server has never heard of appears under its replica number.
    func serverID(of replica: ReplicaID) -> ServerID {
        if replica == own { return identity.serverID }
        return assignedID(of: replica) ?? links.lastKnownIDs[replica] ?? options?.servers?[replica]?.member.id
            ?? identity.initialServerIDs[replica]
    }

    /// The server IDs of replicas, for messages.
    func listed(_ replicas: [ReplicaID]) -> String { replicas.map(serverID(of:)).listed }

    /// The server ID to which the cluster has assigned a replica number; nil if the number is free. The answer comes
    /// from the server list or the initial membership, never from a local configuration file.
    func assignedID(of replica: ReplicaID) -> ServerID? {
        if let listedServers { return listedServers[replica]?.member.id }
        return identity.initialMembers?.index(of: replica).map { _ in identity.initialServerIDs[replica] }
    }

    /// Whether the cluster has given this ID's replica number to another ID.
    func isTaken(for id: ServerID) -> Bool { assignedID(of: id.replica).map { $0 != id } ?? false }

    // MARK: Removed servers

    /// Whether this replica was removed from the cluster or has not been added yet. It then serves no clients.
    var isLeftOut: Bool { isUnlisted || isReportedRemoved }

    /// Whether a replica may not receive a slot, because it was removed and has not been added again.
    func withholds(_ slot: Slot, from replica: ReplicaID) -> Bool {
        guard let first = removed.firstWithheldSlot(of: replica) else { return false }
        return slot >= first && listedServers?[replica] == nil && !isMember(replica)
    }

    /// Whether a replica receives no new slots.
    func isCutOff(_ replica: ReplicaID) -> Bool { withholds(Slot(rawValue: .max), from: replica) }

    /// Whether this replica was a member and is none any more.
    var isRemoved: Bool { isReportedRemoved || isLeftOut && removed.contains(own) }

    func noteReportedRemoval(asOf slot: Slot, at now: Tick) { reportedRemoval = (slot, now) }

    /// Whether a peer has reported this replica's removal, and this replica knows nothing newer. Its own tree is newer
    /// once it has applied the reported slot. So is a leader's later confirmation, which no removed server gets.
    var isReportedRemoved: Bool {
        guard let (slot, received) = reportedRemoval else { return false }
        return slots.applied < slot && consensus.state.confirmedTick ?? received <= received
    }
}
