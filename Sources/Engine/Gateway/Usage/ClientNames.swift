/// The names under which operators see a connection that has a session, in UTF-8.
package final class ClientNames {
    /// The session ID, followed by the client's address and port.
    let session: [UInt8]
    let address: [UInt8]
    /// One `scheme:name` for each identity. They contain no password or hash.
    let users: [[UInt8]]
    private let identityCount: Int

    /// Returns the connection's cached names, which change only when it authenticates.
    package static func of(_ connection: Connection) -> ClientNames {
        if let names = connection.names, names.identityCount == connection.identities.proven.count { return names }
        let names = ClientNames(connection)
        connection.names = names
        return names
    }

    private init(_ connection: Connection) {
        session = Array("\(hexadecimal(connection.session)) \(connection.endpoint)".utf8)
        address = Array(connection.address.host.utf8)
        identityCount = connection.identities.proven.count
        let all: [[UInt8]] = connection.identities.proven.filter { !$0.id.isEmpty }.map { identity in
            let name = connection.gateway.host.displayName(of: identity).prefix(UsageTable.nameByteCountMax)
            return identity.scheme + [UInt8(ascii: ":")] + name
        }
        users = Set(all).sorted { $0.lexicographicallyPrecedes($1) }
    }

    package var userList: String { Self.text(users.joined(separator: [UInt8(ascii: ",")])) }

    /// Converts the start of a client's bytes to text of a bounded size, even if they are not UTF-8.
    package static func text(_ bytes: some Sequence<UInt8>) -> String {
        let repaired = String(decoding: Array(bytes.prefix(UsageTable.nameByteCountMax)), as: UTF8.self)
        return String(decoding: repaired.utf8.prefix(UsageTable.nameByteCountMax), as: UTF8.self)
    }
}
