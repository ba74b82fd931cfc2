import CoreTypes
import ReplicaEngine

/// Why a connection did not come to be.
enum Refusal: Equatable {
    /// The first bytes are not those of a replica.
    case foreign
    /// There is none that both know.
    case version(PeerVersions, own: PeerVersions)
    case tooLong(byteCount: Int)
    case malformed
    /// One side uses a secret and the other does not.
    case secretOnOneSide(here: Bool)
    /// The proof is not that of one who knows the secret and saw the same greetings.
    case badProof
    /// It wants to talk to another replica than the one it got.
    case otherReceiver(ReplicaID)
    /// It is another replica than the one that was dialled.
    case otherSender(ServerID)
    /// It has the number of this replica, or one that nobody can have.
    case impossibleReplica(ServerID, own: ServerID)
    case otherCluster(ServerID)
    /// The engine does not want it.
    case unwelcome(String)
    /// The other side says so.
    case byPeer(String)
    case tooSlow(milliseconds: Int)
    case crowded
    /// Without a secret only this machine's replicas are taken.
    case notLoopback
    /// It ended before the handshake did.
    case cutShort
    case unreachable(String)
    /// TLS failed, or the certificate is that of somebody else.
    case tls(String)

    /// One word for those that are alike, for the log.
    var kind: String {
        switch self {
        case .foreign: "foreign"
        case .version: "version"
        case .tooLong: "too long"
        case .malformed: "malformed"
        case .secretOnOneSide: "secret on one side"
        case .badProof: "bad proof"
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
        // Those of OpenSSL and of `TLSEvent`, before the name of a holder.
        case .tls(let reason): "TLS " + reason.prefix(19)
        }
    }

    /// True when the other side is told: when it is a replica at all, and listens.
    var isAnswered: Bool {
        switch self {
        case .foreign, .tooLong, .byPeer, .cutShort, .unreachable, .crowded: false
        case .version, .malformed, .secretOnOneSide, .badProof, .otherReceiver, .otherSender, .impossibleReplica,
            .otherCluster, .unwelcome, .tooSlow, .notLoopback, .tls:
            true
        }
    }
}

extension Refusal: CustomStringConvertible {
    var description: String {
        switch self {
        case .foreign: "its first bytes are not those of a replica, or only it speaks TLS"
        case .version(let theirs, let own):
            "its version is \(theirs), and this one's is \(own): no version is known to both"
        case .tooLong(let byteCount): "a greeting of \(byteCount) bytes is too long"
        case .malformed: "its greeting or proof is malformed"
        case .secretOnOneSide(true): "it shares no secret, and this replica does"
        case .secretOnOneSide(false): "it shares a secret, and this replica does not"
        case .badProof: "its secret is another one"
        case .otherReceiver(let replica): "it wants replica \(replica.rawValue), which is not here"
        case .otherSender(let replica): "it is replica \(replica.rawValue), not the one that was dialled"
        case .impossibleReplica(let replica, let own):
            replica.collision(with: own)
                ?? "it says that it is replica \(replica.rawValue): give it a number of its own"
        case .otherCluster(let replica): "replica \(replica.rawValue) belongs to another cluster"
        case .unwelcome(let reason): reason
        case .byPeer(let reason): "the other side says: \(reason)"
        case .tooSlow(let milliseconds): "no handshake within \(milliseconds) ms"
        case .crowded: "too many connections have not proved who they are"
        case .notLoopback: "it is not on this machine, and no secret is shared"
        case .cutShort: "it ended before the handshake did"
        case .unreachable(let reason): reason
        case .tls(let reason): "TLS: \(reason)"
        }
    }
}

/// What one side tells the other before it closes a connection whose handshake failed:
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

    /// Its text, of which only printable ASCII is kept: whoever sent it may be anybody.
    ///
    /// - Returns: nil while it is not whole.
    static func read(_ bytes: RawSpan) -> String? {
        guard bytes.byteCount >= headByteCount else { return nil }
        let byteCount = min(Int(bytes.integer(at: 2, UInt16.self)), textByteCountMax)
        guard bytes.byteCount >= headByteCount + byteCount else { return nil }
        let text = bytes.extracting(headByteCount..<(headByteCount + byteCount)).withUnsafeBytes { [UInt8]($0) }
        return String(decoding: text.map { (0x20...0x7E).contains($0) ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
    }
}
