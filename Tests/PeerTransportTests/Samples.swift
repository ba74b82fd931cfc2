import Consensus
import CoreTypes

@testable import PeerTransport

let secret: [UInt8] = Array("the secret of all tests".utf8)
let otherSecret: [UInt8] = Array("the secret of somebody else".utf8)

/// The versions of a peer that does not encrypt, like release 0.6.
let plain = PeerVersions(frames: 2...2, messages: 6...6, commands: 1)

func number(_ replica: UInt8) -> ReplicaID { ReplicaID(rawValue: replica) }

func facts(_ replica: UInt8, cluster: UInt64? = 7, versions: PeerVersions = plain) -> PeerInfo {
    PeerInfo(
        cluster: cluster.map { Identifier128(high: 0, low: $0) },
        identity: ReplicaIdentity(
            replica: number(replica), incarnation: Incarnation(Identifier128(high: 1, low: UInt64(replica)))),
        voters: [number(1), number(2), number(3)], versions: versions)
}

func terms(
    _ replica: UInt8, cluster: UInt64? = 7, secret: [UInt8]? = secret, nonce: UInt8? = nil,
    versions: PeerVersions = plain
) -> Handshake.Terms {
    Handshake.Terms(
        facts: facts(replica, cluster: cluster, versions: versions), secret: secret,
        nonce: [UInt8](repeating: nonce ?? replica, count: Greeting.nonceByteCount))
}

func greeting(_ replica: UInt8, to receiver: UInt8, secret isSecret: Bool = true) -> [UInt8] {
    let builder = ByteBuilder()
    Greeting(
        hasSecret: isSecret, nonce: [UInt8](repeating: replica, count: Greeting.nonceByteCount),
        receiver: number(receiver), facts: facts(replica)
    ).append(to: builder)
    return array(builder.bytes)
}

func frame(_ body: [UInt8], piece: FramePiece = .whole, number: UInt64) -> [UInt8] {
    let header = FrameHeader(of: body.span.bytes, piece: piece, number: number)
    let builder = ByteBuilder()
    builder.append(littleEndian: header.length)
    builder.append(littleEndian: header.checksum)
    builder.append(body.span.bytes)
    return array(builder.bytes)
}

func array(_ span: RawSpan) -> [UInt8] { span.withUnsafeBytes { [UInt8]($0) } }

extension Handshake {
    /// Feeds bytes to the handshake until it can consume no more.
    ///
    /// - Returns: the last outcome, and the number of bytes consumed.
    mutating func take(all bytes: [UInt8]) -> (outcome: Outcome, byteCount: Int) {
        var used = 0
        while true {
            let rest = [UInt8](bytes[used...])
            let (outcome, byteCount) = take(rest.span.bytes)
            used += byteCount
            if outcome != .proceeded { return (outcome, used) }
        }
    }

    mutating func takeOutput() -> [UInt8] {
        defer { output = [] }
        return output
    }
}
