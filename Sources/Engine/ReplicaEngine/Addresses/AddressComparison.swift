package import CoreTypes

/// Compares a server's configuration with its stored server list, for a cluster that was cloned or renamed. The article *0023*
/// has the reasoning.
package struct AddressComparison {
    private let configured: ServerList
    private let stored: ServerList
    private let own: ReplicaID

    package init(configured: ServerList?, stored: ServerList, own: ReplicaID) {
        self.own = own
        self.configured = configured ?? ServerList([])
        self.stored = stored
    }

    /// For each server that has an address in both lists, whether the two are equal.
    private func matches(_ entries: [ServerEntry]) -> [Bool] {
        entries.compactMap { entry in
            guard let old = entry.addressHash, let new = configured[entry.member.replica]?.addressHash else {
                return nil
            }
            return old == new
        }
    }

    var agreesOnVoter: Bool { matches(stored.servers.filter { !$0.member.isObserver }).contains(true) }

    /// Whether every stored address is the configured one. A configured wildcard agrees with any address but that of `former`.
    func agreesOnAll(after former: ServerList?) -> Bool {
        stored.servers.allSatisfy { entry in
            guard let hash = entry.addressHash else { return true }
            guard let line = configured[entry.member.replica] else { return false }
            return line.addressHash.map { $0 == hash } ?? (former?[entry.member.replica]?.addressHash != hash)
        }
    }

    /// The change that stores the configured addresses and keeps the roles; nil if a server has no new address.
    var relocation: ServerChange? {
        guard !matches(stored.servers).contains(true) else { return nil }
        var change = ServerChange()
        for old in stored.servers where !old.member.onlyDials {
            guard var new = configured[old.member.replica], new.member.id == old.member.id, new.addressHash != nil
            else {
                return nil
            }
            new.member.isObserver = old.member.isObserver
            change.joining.append(new.text)
        }
        return change
    }

    /// The addresses by which `own` knows its cluster. Two servers of one cluster have at least one in common.
    package var knownAddressHashes: [UInt64] {
        let added = agreesOnVoter ? configured.servers.filter { $0.member.replica == own } : configured.servers
        return Set((stored.servers + added).compactMap(\.addressHash)).sorted()
    }
}

extension ServerEntry {
    /// Nil for a wildcard address.
    var addressHash: UInt64? {
        let bytes = Array("\(member.host.lowercased()):\(member.peerPort)".utf8)
        guard !member.isWildcard else { return nil }
        return unsafe hash64(bytes.span.bytes)
    }
}

extension ServerList {
    /// A hash of all peer addresses, which is never 0.
    var addressesHash: UInt64 { servers.compactMap(\.addressHash).reduce(0) { $0 &* 31 &+ $1 } | 1 }
}
