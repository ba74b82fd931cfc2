package import CoreTypes
internal import ZnodeTree

/// A connection's authenticated identities and its address, against which ACLs are checked.
///
/// They are encoded only when they change, in the form that every command of the connection carries.
package struct ClientIdentities {
    package struct Identity: Equatable {
        /// UTF-8, at most 255 bytes.
        package var scheme: [UInt8]
        /// UTF-8, at most 65 535 bytes.
        package var id: [UInt8]

        package init(scheme: [UInt8], id: [UInt8]) { (self.scheme, self.id) = (scheme, id) }
    }

    /// The client's IP address as 4 or 16 bytes; empty if the connection has no IP address.
    package let address: [UInt8]

    /// The authenticated identities, in order of authentication and without duplicates. Invariant: there are at most
    /// `Identities.countMax`.
    package private(set) var proven: [Identity] = []

    /// The digests of the same credentials under the other configured hash algorithms. They match ACL entries, but
    /// `whoAmI` does not list them.
    private var aliases: [Identity] = []

    /// The address and all identities in the encoding of `Identities`, which every command of the connection carries.
    package let encoded = ByteBuilder(capacity: 32)

    package init(address: [UInt8]) {
        self.address = address
        Identities.begin(address: address, into: encoded)
    }

    /// Adds an identity that was proven.
    ///
    /// - Returns: false if the connection has the maximum number of identities, or the identity is too long.
    package mutating func add(_ identity: Identity, isAlias: Bool = false) -> Bool {
        if proven.contains(identity) || aliases.contains(identity) { return true }
        guard
            Identities.add(
                scheme: identity.scheme, id: identity.id, addressByteCount: address.count, to: encoded)
        else { return false }
        if isAlias { aliases.append(identity) } else { proven.append(identity) }
        return true
    }

    /// A copy with only some of the identities and aliases.
    package func filter(_ isIncluded: (Identity) -> Bool) -> ClientIdentities {
        var copy = ClientIdentities(address: address)
        for identity in proven + aliases where isIncluded(identity) { _ = copy.add(identity) }
        return copy
    }

    /// The identities that `whoAmI` lists, including the address.
    ///
    /// ZooKeeper iterates over a Java hash set, so its order depends on the IDs. This is that order for up to 11 identities.
    package func listed(addressText: String) -> [Identity] {
        ([Identity("ip", addressText)] + proven).sorted { $0.javaBucket < $1.javaBucket }
    }
}

extension ClientIdentities.Identity {
    package init(_ scheme: String, _ name: String) { self.init(scheme: Array(scheme.utf8), id: Array(name.utf8)) }

    /// The identity's bucket in a Java hash table of size 16.
    fileprivate var javaBucket: UInt32 {
        let hash = [scheme, id].reduce(UInt32(17)) { hash, field in
            37 &* hash &+ String(decoding: field, as: UTF8.self).utf16.reduce(UInt32(0)) { 31 &* $0 &+ UInt32($1) }
        }
        return (hash ^ hash >> 16) % 16
    }

    /// The name that is safe to show. For a digest this is only the user, because the hash is derived from a password.
    package var name: [UInt8] {
        scheme.elementsEqual("digest".utf8) ? Array(id.prefix { $0 != UInt8(ascii: ":") }) : id
    }
}
