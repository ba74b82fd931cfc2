import Consensus
import CoreTypes

/// The first message that each side sends on a peer connection:
///
/// ```
/// 0        8       10       12      14       16                48       49
/// +--------+--------+--------+-------+--------+-----------------+--------+-------
/// | magic  | u16    | u16    | u16   | u16    | nonce, 32 bytes | u8     | facts
/// |AVIARYPR| frames |messages| flags | follow |                 |receiver|
/// +--------+--------+--------+-------+--------+-----------------+--------+-------
/// ```
///
/// `frames` and `messages` are the lowest versions that the sender supports. The highest are in its `PeerInfo`.
///
/// The first 16 bytes and `Rejection` are the same in every version, so that any two versions can report why they
/// refuse each other.
struct Greeting: Equatable {
    static let magic: [UInt8] = Array("AVIARYPR".utf8)
    static let headByteCount = 16
    static let nonceByteCount = 32
    private static let factsOffset = headByteCount + nonceByteCount + 1
    private static let secretFlag: UInt16 = 1

    /// Whether the sender authenticates with a shared secret.
    var hasSecret: Bool
    /// 32 random bytes, fresh for each connection.
    var nonce: [UInt8]
    /// The replica that the sender intends to reach.
    var receiver: ReplicaID
    /// The sender's description of itself.
    var facts: PeerInfo

    func append(to builder: ByteBuilder) {
        invariant(nonce.count == Greeting.nonceByteCount, "a nonce of \(nonce.count) bytes")
        let start = builder.count
        builder.append(Greeting.magic.span.bytes)
        builder.append(littleEndian: facts.versions.frames.lowerBound)
        builder.append(littleEndian: facts.versions.messages.lowerBound)
        builder.append(littleEndian: hasSecret ? Greeting.secretFlag : 0)
        builder.append(littleEndian: UInt16(0))
        builder.append(nonce.span.bytes)
        builder.append(littleEndian: receiver.rawValue)
        facts.append(to: builder)
        let follow = builder.count - start - Greeting.headByteCount
        builder.overwrite(at: start + 14, littleEndian: UInt16(follow))
    }

    /// The result of parsing received bytes as a greeting.
    enum Reading: Equatable {
        /// The bytes are a valid prefix of a greeting.
        case needsMore
        /// The first `byteCount` bytes are a complete greeting.
        case whole(Greeting, byteCount: Int)
        case refused(Refusal)
    }

    /// - Parameter own: the versions that this side supports. A greeting that requires a newer version is refused
    ///   unparsed, because its layout may differ.
    static func read(_ bytes: RawSpan, own: PeerVersions) -> Reading {
        for index in 0..<min(bytes.byteCount, magic.count)
        where bytes.byte(at: index) != magic[index] {
            return .refused(.foreign)
        }
        guard bytes.byteCount >= headByteCount else { return .needsMore }
        let lowest = PeerVersions.withoutOffer(
            frames: bytes.integer(at: 8, UInt16.self), messages: bytes.integer(at: 10, UInt16.self))
        guard lowest.frames.lowerBound <= own.frames.upperBound,
            lowest.messages.lowerBound <= own.messages.upperBound
        else { return .refused(.version(lowest, own: own)) }
        let flags = bytes.integer(at: 12, UInt16.self)
        let byteCount = headByteCount + Int(bytes.integer(at: 14, UInt16.self))
        guard byteCount <= Limits.peerGreetingByteCountMax else { return .refused(.tooLong(byteCount: byteCount)) }
        guard flags & ~secretFlag == 0, byteCount > factsOffset else { return .refused(.malformed) }
        guard bytes.byteCount >= byteCount else { return .needsMore }
        guard let facts = PeerInfo(bytes.extracting(factsOffset..<byteCount), lowest: lowest) else {
            return .refused(.malformed)
        }
        let nonce = bytes.extracting(headByteCount..<(headByteCount + nonceByteCount)).withUnsafeBytes { [UInt8]($0) }
        let receiver = ReplicaID(rawValue: bytes.byte(at: factsOffset - 1))
        return .whole(
            Greeting(hasSecret: flags == secretFlag, nonce: nonce, receiver: receiver, facts: facts),
            byteCount: byteCount)
    }
}
