package import Consensus
package import CoreTypes
package import ReplicaEngine

/// A replica's description of itself, which it sends to each peer in the handshake.
package struct PeerInfo: Hashable, Sendable {
    /// The cluster ID, or nil before the cluster is bootstrapped.
    package var cluster: Identifier128?
    package var identity: ReplicaIdentity
    /// The server ID (the N of `server.N`) that corresponds to the one-byte replica number in `identity`.
    package var serverID: ServerID
    /// The voters listed in the replica's configuration.
    package var voters: [ReplicaID]
    /// The protocol versions that the replica's binary supports.
    package var versions: PeerVersions
    /// See `AddressBook.knownHashes`.
    var addressHashes: [UInt64] = []
    /// Tells two processes with one data directory apart; see `drawRunID`. Release 0.6 sends none, which is 0.
    package var runID: UInt64 = 0
    /// The IP addresses of the replica's connected peers, and its own unless it listens on all.
    var hints: [ReplicaID: String] = [:]
    /// See `AddressBook.rank`. A greeting omits the first generation.
    var announcedRank: AddressRank? = AddressRank()

    package init(
        cluster: Identifier128?, identity: ReplicaIdentity, serverID: ServerID? = nil, voters: [ReplicaID],
        versions: PeerVersions, runID: UInt64 = 0
    ) {
        self.cluster = cluster
        self.identity = identity
        self.serverID = serverID ?? ServerID(identity.replica)
        self.voters = voters
        self.versions = versions
        self.runID = runID
    }

    /// A value for `runID`, which a replica keeps for as long as it runs.
    package static func drawRunID() -> UInt64 {
        var random = SystemRandomNumberGenerator()
        return UInt64.random(in: 1...UInt64.max, using: &random)
    }

    package var rank: AddressRank? { cluster == nil ? nil : announcedRank }

    /// Whether this replica may belong to another copy of the cluster than the one that it has dialled.
    func mayBeOfOtherCopy(than acceptor: PeerInfo) -> Bool {
        // Copies that release 0.6 has moved can have equal generations.
        if cluster == acceptor.cluster, !addressHashes.isEmpty, !acceptor.addressHashes.isEmpty,
            !addressHashes.contains(where: acceptor.addressHashes.contains)
        {
            return true
        }
        guard let own = rank?.generation, let other = acceptor.rank?.generation else { return false }
        // Release 0.6 refuses the connections that a higher generation dials, so its own must be accepted.
        return runID == 0 ? own > other : own != other
    }

    /// Whether the two replicas belong to different clusters. It is false while either replica has not bootstrapped.
    func belongsToOtherCluster(than own: PeerInfo) -> Bool {
        cluster != nil && own.cluster != nil && cluster != own.cluster
    }
}

/// The wire format, little-endian:
///
/// ```
/// u8  replica
/// u64 incarnation, high    u64 incarnation, low
/// u8  1 if it has a cluster
/// u64 cluster, high        u64 cluster, low       0 without one
/// u8  voter count, then one u8 per voter
/// u16 offer length, then the offer                see `PeerVersions`
/// ```
///
/// The offer lists the protocol versions that the replica supports. The server ID, the address hashes, the hints,
/// the rank and the run ID follow them; see the article *PeerTransport*.
extension PeerInfo {
    /// The maximum size of the handshake field in which a replica lists its supported protocol versions.
    static let offerByteCountMax = 8_192

    func append(to builder: ByteBuilder) {
        invariant(voters.count <= Membership.memberCountMax, "\(voters.count) voters")
        builder.append(littleEndian: identity.replica.rawValue)
        builder.append(littleEndian: identity.incarnation.value.high)
        builder.append(littleEndian: identity.incarnation.value.low)
        builder.append(littleEndian: UInt8(cluster == nil ? 0 : 1))
        builder.append(littleEndian: cluster?.high ?? 0)
        builder.append(littleEndian: cluster?.low ?? 0)
        builder.append(littleEndian: UInt8(voters.count))
        for voter in voters { builder.append(littleEndian: voter.rawValue) }
        let start = builder.count
        builder.append(littleEndian: UInt16(0))
        let offer = versions.offer
        builder.append(offer.span.bytes)
        let hasAddresses = !addressHashes.isEmpty || !hints.isEmpty || hasUnusualRank || runID != 0
        if serverID.isExtended || hasAddresses { builder.append(littleEndian: UInt64(serverID.rawValue)) }
        if hasAddresses { appendAddresses(to: builder) }
        builder.overwrite(at: start, littleEndian: UInt16(builder.count - start - 2))
    }

    private func appendAddresses(to builder: ByteBuilder) {
        builder.append(littleEndian: UInt8(addressHashes.count))
        for hash in addressHashes { builder.append(littleEndian: hash) }
        builder.append(littleEndian: UInt8(hints.count))
        for (replica, address) in hints.sorted(by: { $0.key < $1.key }) {
            let bytes = [replica.rawValue, UInt8(address.utf8.count)] + address.utf8
            builder.append(bytes.span.bytes)
        }
        guard hasUnusualRank || runID != 0 else { return }
        builder.append(littleEndian: UInt8(rank.map { $0.isMoving ? 2 : 1 } ?? 0))
        builder.append(littleEndian: rank?.generation ?? 0)
        if runID != 0 { builder.append(littleEndian: runID) }
    }

    private var hasUnusualRank: Bool { cluster != nil && rank != AddressRank() }

    private mutating func readAddresses(_ bytes: RawSpan) throws(ByteReader.EndOfBytes) {
        guard !bytes.isEmpty else { return }
        var reader = ByteReader(bytes)
        for _ in 0..<(try reader.integer(UInt8.self)) { addressHashes.append(try reader.integer()) }
        for _ in 0..<(try reader.integer(UInt8.self)) {
            let replica = ReplicaID(rawValue: try reader.integer())
            let byteCount = Int(try reader.integer(UInt8.self))
            hints[replica] = String(validating: [UInt8](copying: try reader.bytes(byteCount)), as: UTF8.self)
        }
        guard reader.remaining > 0 else { return }
        let state = try reader.integer(UInt8.self)
        let generation = try reader.integer(UInt32.self)
        announcedRank = state == 0 ? nil : AddressRank(generation: generation, isMoving: state == 2)
        if reader.remaining > 0 { runID = try reader.integer() }
    }

    /// Decodes the output of `append` from this version or a later one. Returns nil if the bytes are malformed.
    ///
    /// - Parameter lowest: the versions in the header of the greeting.
    init?(_ bytes: RawSpan, lowest: PeerVersions) {
        var reader = ByteReader(bytes)
        do throws(ByteReader.EndOfBytes) {
            let replica = ReplicaID(rawValue: try reader.integer())
            let incarnation = Identifier128(high: try reader.integer(), low: try reader.integer())
            let hasCluster = try reader.integer(UInt8.self)
            let cluster = Identifier128(high: try reader.integer(), low: try reader.integer())
            guard replica != .none, hasCluster == 1 || hasCluster == 0 && cluster == .none else { return nil }
            self.cluster = hasCluster == 1 ? cluster : nil
            identity = ReplicaIdentity(replica: replica, incarnation: Incarnation(incarnation))
            let voterCount = Int(try reader.integer(UInt8.self))
            guard voterCount <= Membership.memberCountMax else { return nil }
            voters = []
            for _ in 0..<voterCount { voters.append(ReplicaID(rawValue: try reader.integer())) }
            let byteCount = Int(try reader.integer(UInt16.self))
            let offer = try reader.bytes(byteCount)
            guard byteCount <= PeerInfo.offerByteCountMax, let versions = PeerVersions(lowest: lowest, offer: offer),
                let serverID = PeerInfo.serverID(of: replica, inOffer: offer)
            else { return nil }
            self.versions = versions
            self.serverID = serverID
            try readAddresses(offer.extracting(droppingFirst: PeerVersions.offerByteCount + MemoryLayout<UInt64>.size))
        } catch {
            return nil
        }
        if reader.remaining != 0 { return nil }
    }

    /// Reads the peer's server ID from the version offer of its handshake. Without one, the ID equals the replica
    /// number. Returns nil if the ID in the offer does not map to `replica`.
    private static func serverID(of replica: ReplicaID, inOffer offer: RawSpan) -> ServerID? {
        guard offer.byteCount >= PeerVersions.offerByteCount + MemoryLayout<UInt64>.size else {
            return ServerID(replica)
        }
        let id = ServerID(exactly: Int(truncatingIfNeeded: offer.integer(at: PeerVersions.offerByteCount, UInt64.self)))
        return id?.replica == replica ? id : nil
    }
}
