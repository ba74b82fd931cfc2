import Consensus
import CoreTypes

/// The mutual authentication of two replicas, as a state machine without I/O.
///
/// 1. The dialler sends its greeting: a fresh nonce, the ID that it wants to reach, and its `PeerInfo`.
/// 2. The acceptor checks it, and answers with its own greeting.
/// 3. The dialler checks that, and sends its proof over both greetings.
/// 4. The acceptor checks the proof, and only then sends its own. For the acceptor, the connection is established.
/// 5. The dialler checks the acceptor's proof. For the dialler, the connection is established.
///
/// If both sides have a secret and can encrypt, a TLS handshake precedes the acceptor's proof, and everything after it is
/// encrypted. The acceptor is the TLS client, so the dialler can tell its answer from a rejection.
///
/// Frames may follow each side's proof immediately, in the same write. A side that detects an error closes the
/// connection, after sending a `Rejection` if the other side appears to be a replica.
struct Handshake {
    /// The local inputs to a handshake.
    struct Terms {
        var facts: PeerInfo
        /// The shared secret, or nil if there is none.
        var secret: [UInt8]?
        /// 32 random bytes, for one handshake.
        var nonce: [UInt8]
        /// Whether to authenticate a connecting peer that belongs to another cluster. If so, this side omits its
        /// cluster ID from its greeting, so that the peer sees no mismatch and completes the handshake. The caller must
        /// refuse that peer afterwards.
        var authenticatesOtherClusters = false
        /// A second secret that a dialler may use. The acceptor then proves that one too.
        var acceptedSecret: [UInt8]?

        var ownReplica: ReplicaID { facts.identity.replica }
    }

    enum Outcome: Equatable {
        /// The bytes are an incomplete handshake message.
        case needsMore
        /// One handshake message was consumed, and more may follow.
        case proceeded
        /// The caller must start TLS with this pre-shared key, and give it the unconsumed bytes. When TLS is established,
        /// the caller calls `encrypted`.
        case startsTLS(key: [UInt8])
        /// The peer is authenticated. On the accepting side, `output` now ends with this side's own proof that it knows
        /// the shared secret, which has yet to be sent.
        case proved(PeerInfo)
        case refused(Refusal)
    }

    private enum Phase {
        case awaitingGreeting
        /// On the dialler only: the acceptor must answer with the first record of TLS.
        case awaitingHello(PeerInfo, secret: [UInt8])
        /// The caller is running the TLS handshake.
        case awaitingTLS(PeerInfo)
        case awaitingProof(PeerInfo)
        case ended
    }

    private static let tlsHandshakeRecord: UInt8 = 0x16

    private var terms: Terms
    private let side: Proof.Side
    /// The replica that was dialled, or `none` on the acceptor.
    private let target: ReplicaID
    private var phase = Phase.awaitingGreeting
    /// The encoded greetings exchanged so far, the dialling side's first. Each side authenticates by sending an HMAC of
    /// them.
    private var greetings: [UInt8] = []
    /// The bytes to send to the peer. The caller sends them and clears the array.
    var output: [UInt8] = []

    /// Starts the dialler's side, with its greeting in `output`.
    init(dialling target: ReplicaID, _ terms: Terms) {
        self.terms = terms
        self.target = target
        side = .dialler
        greet(target)
    }

    /// Starts the acceptor's side.
    init(accepting terms: Terms) {
        self.terms = terms
        target = .none
        side = .acceptor
    }

    /// Processes the next handshake message from the peer.
    ///
    /// - Returns: the outcome and the number of bytes consumed. The caller passes unconsumed bytes again in the next
    ///   call.
    mutating func take(_ bytes: RawSpan) -> (outcome: Outcome, byteCount: Int) {
        guard bytes.byteCount > 0 else { return (.needsMore, 0) }
        let first = bytes.byte(at: 0)
        switch phase {
        case .ended:
            return (.needsMore, 0)
        case .awaitingTLS:
            return (refuse(.malformed), bytes.byteCount)
        case .awaitingGreeting where first == Rejection.kind && side == .dialler,
            .awaitingHello where first == Rejection.kind, .awaitingProof where first == Rejection.kind:
            guard let text = Rejection.read(bytes) else { return (.needsMore, 0) }
            return (refuse(.byPeer(text)), bytes.byteCount)
        case .awaitingGreeting:
            switch Greeting.read(bytes, own: terms.facts.versions) {
            case .needsMore: return (.needsMore, 0)
            case .refused(let refusal): return (refuse(refusal), bytes.byteCount)
            case .whole(let greeting, let byteCount):
                return (received(greeting, bytes.extracting(0..<byteCount)), byteCount)
            }
        case .awaitingHello(let facts, let secret):
            guard first == Self.tlsHandshakeRecord else { return (refuse(.notEncrypted), bytes.byteCount) }
            return (startTLS(with: facts, secret: secret), 0)
        case .awaitingProof(let facts):
            guard first == Proof.kind else { return (refuse(.malformed), bytes.byteCount) }
            guard bytes.byteCount >= Proof.byteCount else { return (.needsMore, 0) }
            let code = bytes.extracting(1..<Proof.byteCount).withUnsafeBytes { [UInt8]($0) }
            return (received(proof: code, of: facts), Proof.byteCount)
        }
    }

    /// Continues after the TLS handshake that `Outcome.startsTLS` asked for.
    mutating func encrypted() -> Outcome {
        guard case .awaitingTLS(let facts) = phase else { return refuse(.malformed) }
        guard side == .dialler else { return finish(with: facts) }
        phase = .awaitingProof(facts)
        return .needsMore
    }

    /// The secret of both proofs, once the peer is authenticated.
    var secret: [UInt8]? { terms.secret }

    /// The peer's description, from its greeting until its proof.
    var unprovedFacts: PeerInfo? {
        switch phase {
        case .awaitingHello(let facts, _), .awaitingTLS(let facts), .awaitingProof(let facts): facts
        case .awaitingGreeting, .ended: nil
        }
    }

    /// The secret from which the key of TLS is derived; nil if the connection with this peer does not start TLS.
    private func encryptingSecret(with facts: PeerInfo) -> [UInt8]? {
        facts.versions.canEncrypt && terms.facts.versions.canEncrypt ? terms.secret : nil
    }

    private mutating func startTLS(with facts: PeerInfo, secret: [UInt8]) -> Outcome {
        phase = .awaitingTLS(facts)
        return .startsTLS(key: Proof.sharedKey(greetings: greetings, secret: secret))
    }

    private mutating func received(_ greeting: Greeting, _ bytes: RawSpan) -> Outcome {
        if side == .acceptor, terms.authenticatesOtherClusters, greeting.facts.belongsToOtherCluster(than: terms.facts)
        {
            terms.facts.cluster = nil
        }
        if let refusal = check(greeting) { return refuse(refusal) }
        greetings += bytes.withUnsafeBytes { [UInt8]($0) }
        switch side {
        case .acceptor: greet(greeting.facts.identity.replica)
        case .dialler: prove()
        }
        if side == .dialler, let secret = encryptingSecret(with: greeting.facts) {
            phase = .awaitingHello(greeting.facts, secret: secret)
        } else {
            phase = .awaitingProof(greeting.facts)
        }
        return .proceeded
    }

    private mutating func received(proof code: [UInt8], of facts: PeerInfo) -> Outcome {
        if side == .acceptor, terms.secret != nil, let accepted = terms.acceptedSecret,
            Proof.isValid(code, of: .dialler, greetings: greetings, secret: accepted)
        {
            terms.secret = accepted
        }
        guard Proof.isValid(code, of: side.opposite, greetings: greetings, secret: terms.secret) else {
            return refuse(.badProof)
        }
        if side == .acceptor, let secret = encryptingSecret(with: facts) {
            return startTLS(with: facts, secret: secret)
        }
        return finish(with: facts)
    }

    private mutating func finish(with facts: PeerInfo) -> Outcome {
        if side == .acceptor { prove() }
        phase = .ended
        return .proved(facts)
    }

    private func check(_ greeting: Greeting) -> Refusal? {
        let replica = greeting.facts.identity.replica
        let (theirs, own) = (greeting.facts.versions, terms.facts.versions)
        if !own.overlaps(theirs) { return .version(theirs, own: own) }
        if greeting.hasSecret != (terms.secret != nil) { return .secretOnOneSide(here: terms.secret != nil) }
        // The engine refuses release 0.6 once the upgrade is final, so from then on every connection is encrypted.
        if greeting.hasSecret, !theirs.canEncrypt, theirs.commands > PeerVersions.plainCommandsMax {
            return .notEncrypted
        }
        if side == .dialler, replica != target { return .otherSender(greeting.facts.serverID) }
        if greeting.receiver != terms.ownReplica { return .otherReceiver(greeting.receiver) }
        if replica == terms.ownReplica || !(1...Limits.replicaNumberMax).contains(Int(replica.rawValue)) {
            return .impossibleReplica(greeting.facts.serverID, own: terms.facts.serverID)
        }
        if greeting.facts.belongsToOtherCluster(than: terms.facts) { return .otherCluster(greeting.facts.serverID) }
        return nil
    }

    private mutating func greet(_ receiver: ReplicaID) {
        let builder = ByteBuilder(capacity: 512)
        Greeting(hasSecret: terms.secret != nil, nonce: terms.nonce, receiver: receiver, facts: terms.facts)
            .append(to: builder)
        let bytes = builder.bytes.withUnsafeBytes { [UInt8]($0) }
        greetings += bytes
        output += bytes
    }

    private mutating func prove() {
        output.append(Proof.kind)
        output += Proof.code(of: side, greetings: greetings, secret: terms.secret)
    }

    private mutating func refuse(_ refusal: Refusal) -> Outcome {
        phase = .ended
        return .refused(refusal)
    }
}
