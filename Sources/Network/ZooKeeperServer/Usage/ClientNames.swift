import NIOCore
import ZooKeeperWire

/// The names under which operators see a connection that has a session, in UTF-8.
final class ClientNames {
    /// The session ID, followed by the client's address and port.
    let session: [UInt8]
    let address: [UInt8]
    /// One `scheme:name` for each identity. They contain no password or hash.
    let users: [[UInt8]]
    private let identityCount: Int

    /// Returns the connection's cached names, which change only when it authenticates.
    static func of(_ connection: ClientConnection) -> ClientNames {
        if let names = connection.names, names.identityCount == connection.identities.proven.count { return names }
        let names = ClientNames(connection)
        connection.names = names
        return names
    }

    private init(_ connection: ClientConnection) {
        session = Array("\(hexadecimal(connection.machine.session)) \(connection.endpoint)".utf8)
        address = Array((connection.address?.ipAddress ?? "local").utf8)
        identityCount = connection.identities.proven.count
        let all: [[UInt8]] = connection.identities.proven.filter { !$0.id.isEmpty }.map { identity in
            // Credentials without a colon may be a bare password.
            let isSecret =
                identity.name != identity.id && Authenticator.isDigestIdentity(identity.id, of: identity.name)
            let name = isSecret ? [UInt8(ascii: "x")] : Array(identity.name.prefix(UsageTable.nameByteCountMax))
            return identity.scheme + [UInt8(ascii: ":")] + name
        }
        users = Set(all).sorted { $0.lexicographicallyPrecedes($1) }
    }

    var userList: String { Self.text(users.joined(separator: [UInt8(ascii: ",")])) }

    /// Converts the start of a client's bytes to text of a bounded size, even if they are not UTF-8.
    static func text(_ bytes: some Sequence<UInt8>) -> String {
        let repaired = String(decoding: Array(bytes.prefix(UsageTable.nameByteCountMax)), as: UTF8.self)
        return String(decoding: repaired.utf8.prefix(UsageTable.nameByteCountMax), as: UTF8.self)
    }
}
