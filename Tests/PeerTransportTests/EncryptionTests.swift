import CoreTypes
import Testing

@testable import PeerTransport

@Suite("Encryption with the shared secret")
struct EncryptionTests {
    private let own = PeerVersions.own(commands: 7)

    /// Runs a handshake up to the acceptor's answer to the proof.
    private func meet(changing change: (inout [UInt8]) -> Void = { _ in }) -> (Handshake, Handshake, Handshake.Outcome)
    {
        var dialler = Handshake(dialling: number(1), terms(2, versions: own))
        var acceptor = Handshake(accepting: terms(1, versions: own))
        var greeting = dialler.takeOutput()
        change(&greeting)
        _ = acceptor.take(all: greeting)
        _ = dialler.take(all: acceptor.takeOutput())
        let outcome = acceptor.take(all: dialler.takeOutput()).outcome
        return (dialler, acceptor, outcome)
    }

    @Test("both sides derive the golden key, and the acceptor's proof waits for TLS")
    func key() {
        var (dialler, acceptor, accepted) = meet()
        let (dialled, byteCount) = dialler.take(all: [0x16])
        #expect(dialled == accepted && byteCount == 0 && acceptor.output.isEmpty)
        accepted = acceptor.encrypted()
        #expect(accepted == .proved(facts(2, versions: own)))
        _ = dialler.encrypted()
        let proved = dialler.take(all: acceptor.takeOutput()).outcome
        #expect(proved == .proved(facts(1, versions: own)))
        #expect(
            Proof.sharedKey(greetings: [1, 2, 3], secret: secret).prefix(8) == [166, 235, 242, 102, 52, 22, 105, 45])
    }

    @Test("an offer that was lowered to that of release 0.6 is detected")
    func downgrade() {
        let outcome = meet { $0.replaceSubrange(($0.count - 6)..., with: [2, 0, 6, 0, 6, 0]) }.2
        #expect(outcome == .refused(.badProof))
    }

    @Test("a dialler that can encrypt refuses a proof in plain text")
    func plainProof() {
        var (dialler, acceptor, _) = meet()
        _ = acceptor.encrypted()
        let outcome = dialler.take(all: acceptor.takeOutput()).outcome
        #expect(outcome == .refused(.notEncrypted))
    }

    @Test("only release 0.6 may connect in plain text")
    func plainPeer() {
        var dialler = Handshake(
            dialling: number(1), terms(2, versions: .init(frames: 2...2, messages: 6...6, commands: 7)))
        var acceptor = Handshake(accepting: terms(1, versions: own))
        let outcome = acceptor.take(all: dialler.takeOutput()).outcome
        #expect(outcome == .refused(.notEncrypted))
    }

    @Test("a frame in plain text after the proof is never delivered")
    func injection() async throws {
        let endpoint = try await RunningEndpoint(1, peers: [:])
        let raw = try await RawPeer(port: endpoint.port)
        var handshake = Handshake(dialling: number(1), terms(3, versions: own))
        try await raw.send(handshake.takeOutput())
        _ = handshake.take(all: try await raw.receive(greeting(1, to: 3).count))
        try await raw.send(handshake.takeOutput() + frame([9], number: 0))
        #expect(try await raw.closed().first == 0x16)
        #expect(try await endpoint.run { $0.events.isEmpty && $0.received.isEmpty })
        try await endpoint.stop()
    }
}
