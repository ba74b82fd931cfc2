internal import CoreTypes

/// Which copy of a cluster a server belongs to, judged by its addresses. A server that dials from another generation is refused
/// until its peer has reached it.
package struct AddressRank: Hashable, Sendable {
    /// 0 until the cluster is cloned or renamed. Each move adds a step that depends on the new addresses, so that two moves from
    /// one state end in different generations.
    package var generation: UInt32
    /// Whether the server has new addresses, and does not know yet whether its peers have moved with it.
    package var isMoving: Bool

    package init(generation: UInt32 = 0, isMoving: Bool = false) {
        self.generation = generation
        self.isMoving = isMoving
    }
}

/// Decides whether a data directory has moved away from its cluster. It has no clock, thread or file. The article *0023* has
/// the reasoning.
struct AddressHistory {
    /// What the directory's `AddressRecord` should hold; nil if it has no record yet.
    private(set) var record: AddressRecord?
    /// Whether the configured addresses may be those of a copy.
    private(set) var hasMoved = false
    /// Whether this server has started under a new address of its own, and has not served since.
    private var isReaddressed = false
    /// Whether the configuration is known to describe this server's cluster. Later lists are ordinary reconfigurations.
    private var isSettled = false
    private var isStarting = true
    /// Whether the peers have an address for this server.
    private var isDialled = true
    private var stored: ServerList?
    private let configured: ServerList
    private let own: ReplicaID
    /// Whether the directory held data at the start. An empty one is no copy.
    private let hadData: Bool

    init(record: AddressRecord?, configured: ServerList?, own: ReplicaID, hadData: Bool) {
        self.record = record
        self.configured = configured ?? ServerList([])
        self.own = own
        self.hadData = hadData || record != nil
    }

    /// Nil for a server that has never served, or that no peer dials.
    var rank: AddressRank? {
        guard hadData || record != nil, isDialled else { return nil }
        let isMoving = hasMoved || isReaddressed || record?.isMoving == true
        return AddressRank(generation: (record?.generation ?? 0) &+ (isMoving ? step : 0), isMoving: isMoving)
    }

    /// Above 1, which is the step of release 0.6, and small enough for thousands of moves.
    private var step: UInt32 { 2 + (configuredID >> 12) }

    /// The move whose archive this directory may write; 0 for the original's. A server with new addresses has its own until a peer
    /// has vouched for it.
    var moveID: UInt32 { isReaddressed || record?.isMoving == true ? configuredID : record?.moveID ?? 0 }

    private var configuredID: UInt32 { UInt32(truncatingIfNeeded: configured.addressesHash) }

    /// Called at the start, and with each later server list.
    mutating func adopt(_ list: ServerList?, voters: [ReplicaID], isMember: Bool = true) {
        stored = list
        isDialled =
            list.map { $0[own]?.member.onlyDials == false } ?? (isMember && configured[own]?.member.onlyDials != true)
        guard !isSettled else { return }
        hasMoved = isMoved(from: list, voters: list?.voters ?? voters)
        if exchange(&isStarting, with: false), hadData {
            isReaddressed = configured[own] != nil && isNew(own, list)
            if hasMoved { record = record ?? AddressRecord() }
            // The operator may have put the former lines back.
            if hasMoved || record?.lines.addressesHash == configured.addressesHash { record?.isMoving = hasMoved }
        }
        let agrees = list.map { AddressComparison(configured: configured, stored: $0, own: own).agreesOnVoter }
        isSettled = !hasMoved && (record != nil || agrees == true)
    }

    /// Called while this server serves in a quorum.
    ///
    /// - Parameter peers: the ranks of the connected voters.
    mutating func serve(with peers: [AddressRank]) {
        let generations = peers.filter { !$0.isMoving }.map(\.generation)
        // A peer that has not moved vouches for the stored addresses. Otherwise the new ones must replace them first.
        guard !hasMoved || stored == nil || !generations.isEmpty else { return }
        hasMoved = false
        isReaddressed = false
        isSettled = true
        var next = record ?? AddressRecord()
        if next.isMoving, generations.allSatisfy({ $0 > next.generation }) {
            if generations.isEmpty { next.generation &+= step }
            next.moveID = configuredID
        }
        next.generation = generations.reduce(next.generation, max)
        next.isMoving = false
        next.lines = ServerList(configured.servers)
        record = next
    }

    /// Whether this server and others with new addresses could form a quorum.
    func isMoved(from list: ServerList?, voters: [ReplicaID]) -> Bool {
        if let address = configured[own]?.addressHash, known(own, list).contains(address) { return false }
        if voters == [own] { return isNew(own, list) }
        let otherCount = voters.count { $0 != own && isNew($0, list) }
        return otherCount > 0 && 2 * (otherCount + (voters.contains(own) ? 1 : 0)) > voters.count
    }

    /// An address is new if it is neither the recorded nor the stored one, so an unchanged line is never suspect.
    private func isNew(_ replica: ReplicaID, _ list: ServerList?) -> Bool {
        guard let line = configured[replica] else { return record?.lines[replica] != nil }
        let known = known(replica, list)
        return line.addressHash.map { !known.isEmpty && !known.contains($0) } ?? false
    }

    private func known(_ replica: ReplicaID, _ list: ServerList?) -> [UInt64] {
        [record?.lines, list].compactMap { $0?[replica]?.addressHash }
    }
}
