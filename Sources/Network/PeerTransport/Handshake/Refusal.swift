import CoreTypes
import ReplicaEngine

/// The reason why a connection was not established.
enum Refusal: Equatable {
    /// The first bytes are not those of the peer protocol.
    case foreign
    /// The two sides have no protocol version in common.
    case version(PeerVersions, own: PeerVersions)
    case tooLong(byteCount: Int)
    case malformed
    /// One side uses a secret and the other does not.
    case secretOnOneSide(here: Bool)
    /// The peer's HMAC of the two greetings is invalid: the peer has a different secret, or saw different greetings.
    case badProof
    /// The peer uses plain text, although its release must encrypt.
    case notEncrypted
    /// The peer intended to reach a different replica.
    case otherReceiver(ReplicaID)
    /// A different replica answered at the dialled address.
    case otherSender(ServerID)
    /// The peer's ID is this replica's own, or is out of range.
    case impossibleReplica(ServerID, own: ServerID)
    case otherCluster(ServerID)
    /// The transport or the engine refused the peer.
    case unwelcome(String)
    /// The peer sent a `Rejection` with this text.
    case byPeer(String)
    case tooSlow(milliseconds: Int)
    case crowded
    /// The peer is on another machine, and there is no shared secret or certificate to authenticate it.
    case notLoopback
    /// The connection closed during the handshake.
    case cutShort
    case unreachable(String)
    /// The TLS handshake failed, or the certificate belongs to a different replica.
    case tls(String)

    /// The category by which log lines are rate-limited.
    var kind: String {
        switch self {
        case .foreign: "foreign"
        case .version: "version"
        case .tooLong: "too long"
        case .malformed: "malformed"
        case .secretOnOneSide: "secret on one side"
        case .badProof: "bad proof"
        case .notEncrypted: "not encrypted"
        case .otherReceiver: "other receiver"
        case .otherSender: "other sender"
        case .impossibleReplica: "impossible replica"
        case .otherCluster: "other cluster"
        case .unwelcome: "unwelcome"
        case .byPeer: "by peer"
        case .tooSlow: "too slow"
        case .crowded: "crowded"
        case .notLoopback: "not loopback"
        case .cutShort: "cut short"
        case .unreachable: "unreachable"
        // Use only the start of the reason. That is long enough to tell apart the reasons from OpenSSL and `TLSEvent`,
        // and ends before the name of a certificate's holder, so the number of categories stays bounded.
        case .tls(let reason): "TLS " + reason.prefix(19)
        }
    }

    /// Whether to send the peer a `Rejection` with the reason. That is useful only if the peer appears to be a replica
    /// and is still reading.
    var isAnswered: Bool {
        switch self {
        case .foreign, .tooLong, .byPeer, .cutShort, .unreachable, .crowded: false
        case .version, .malformed, .secretOnOneSide, .badProof, .notEncrypted, .otherReceiver, .otherSender,
            .impossibleReplica,
            .otherCluster, .unwelcome, .tooSlow, .notLoopback, .tls:
            true
        }
    }
}

extension Refusal: CustomStringConvertible {
    var description: String {
        switch self {
        case .foreign:
            "the first bytes are not Aviary's peer protocol; check the address, and that both servers agree on TLS"
        case .version(let theirs, _) where theirs.messages.upperBound < 6:
            "the refused server runs a release before 0.6, which cannot join newer servers; upgrade all servers to 0.6 first"
        case .version(let theirs, let own):
            "no common protocol version: the refused server supports \(theirs), and the refusing server \(own)"
        case .tooLong(let byteCount): "a handshake greeting of \(byteCount) bytes is too long"
        case .malformed: "malformed handshake message"
        case .secretOnOneSide(true): "only the refusing server has a shared secret; give all servers the same secret"
        case .secretOnOneSide(false): "only the refused server has a shared secret; give all servers the same secret"
        case .badProof: "authentication failed: the shared secrets differ; give all servers the same secret"
        case .notEncrypted:
            "only release 0.6 may connect without encryption; check for a proxy that alters the traffic between the servers"
        case .otherReceiver(let replica):
            """
            the connection was meant for server \(replica.rawValue) but reached a different server; check the \
            addresses in the server list
            """
        case .otherSender(let replica):
            "server \(replica.rawValue) answered at another server's address; check the addresses in the server list"
        case .impossibleReplica(let replica, let own):
            replica.collision(with: own)
                ?? "server ID \(replica.rawValue) is invalid or used by both servers; give each server a unique ID"
        case .otherCluster(let replica): "server \(replica.rawValue) belongs to another cluster"
        case .unwelcome(let reason): reason
        case .byPeer(let reason)
        where ["its version is", "no common protocol version"].contains(where: reason.hasPrefix):
            "refused by the peer: \(reason); if it runs a release before 0.6, upgrade all servers to 0.6 first"
        case .byPeer(let reason): "refused by the peer: \(reason)"
        case .tooSlow(let milliseconds): "the handshake timed out after \(milliseconds) ms"
        case .crowded: "too many unauthenticated connections"
        case .notLoopback:
            "a server on another machine needs a shared secret or a TLS certificate; configure one on all servers"
        case .cutShort: "the connection closed during the handshake"
        case .unreachable(let reason): reason
        case .tls(let reason): "TLS: \(reason)"
        }
    }
}

/// The message that one side sends before it closes a connection whose handshake failed:
///
/// ```
/// 0   1   2       4
/// +---+---+-------+------
/// | 3 | 0 | bytes | text, UTF-8
/// +---+---+-------+------
/// ```
enum Rejection {
    static let kind: UInt8 = 3
    static let headByteCount = 4
    static let textByteCountMax = 256

    static func append(_ text: String, to builder: ByteBuilder) {
        let bytes = Array(text.utf8.prefix(textByteCountMax))
        builder.append(littleEndian: kind)
        builder.append(littleEndian: UInt8(0))
        builder.append(littleEndian: UInt16(bytes.count))
        builder.append(bytes.span.bytes)
    }

    /// Decodes the text of a rejection. Bytes other than printable ASCII become "?", because the sender is
    /// unauthenticated.
    ///
    /// - Returns: nil if the message is incomplete.
    static func read(_ bytes: RawSpan) -> String? {
        guard bytes.byteCount >= headByteCount else { return nil }
        let byteCount = min(Int(bytes.integer(at: 2, UInt16.self)), textByteCountMax)
        guard bytes.byteCount >= headByteCount + byteCount else { return nil }
        let text = bytes.extracting(headByteCount..<(headByteCount + byteCount)).withUnsafeBytes { [UInt8]($0) }
        return String(decoding: text.map { (0x20...0x7E).contains($0) ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
    }
}
