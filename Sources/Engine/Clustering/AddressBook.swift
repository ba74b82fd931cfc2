package import CoreTypes
package import ReplicaEngine

/// What a transport needs from the configuration and the server list.
package struct AddressBook: Sendable {
    /// Where to dial the other replicas.
    package private(set) var addresses: [ReplicaID: PeerAddress] = [:]
    /// The hosts in the server list. A peer's certificate may name its host even if that is not dialled.
    package private(set) var listedHosts: [ReplicaID: String] = [:]
    /// See `AddressComparison.knownAddressHashes`; empty without a server list.
    package private(set) var knownHashes: [UInt64] = []
    /// This server's own; nil if any peer may accept its connections.
    package internal(set) var rank: AddressRank?
    private let own: ReplicaID
    private let configured: ServerList?

    init(of own: ReplicaID, configured: ServerList?) {
        self.own = own
        self.configured = configured
        if let configured { add(configured) }
    }

    mutating func follow(_ list: ServerList, isDisplaced: Bool) {
        if isDisplaced { addresses = [:] }
        if let source = isDisplaced ? configured : list { add(source) }
        listedHosts = [:]
        for server in list.servers.map(\.member) where !server.isWildcard { listedHosts[server.replica] = server.host }
        knownHashes = AddressComparison(configured: configured, stored: list, own: own).knownAddressHashes
    }

    mutating func removeAll(notIn list: ServerList) { addresses = addresses.filter { list[$0.key] != nil } }

    private mutating func add(_ list: ServerList) {
        for server in list.servers.map(\.member) where server.replica != own && !server.onlyDials {
            addresses[server.replica] = PeerAddress(host: server.host, port: server.peerPort)
        }
    }
}
