import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Repeated leadership transfers")
struct TransferBackoffTests {
    /// The seconds at which a leader tries to step down, if it has the reason at these seconds.
    private func attempts(for reason: TransferReason, at seconds: some Sequence<UInt64>) -> [UInt64] {
        var backoff = TransferBackoff()
        return seconds.filter { second in
            let now = Tick(rawValue: second * 1_000)
            guard backoff.isDue(reason, now: now) else { return false }
            backoff.noteAttempt(for: reason, now: now)
            return true
        }
    }

    @Test("the delay doubles up to a limit")
    func doubling() {
        let preferred = TransferReason.preferred(ServerID(ReplicaID(rawValue: 2)))
        #expect(attempts(for: preferred, at: 0...1_000) == [0, 10, 30, 70, 150, 310, 630, 950])
    }

    @Test("a reason that has been absent starts over")
    func forgetting() {
        #expect(
            attempts(for: .diskFull(ReplicaID(rawValue: 2)), at: [0...20, 200...220].joined()) == [
                0, 5, 15, 200, 205, 215,
            ])
    }

    @Test("a leader that can serve no write does not back off")
    func outage() { #expect(attempts(for: .logFull, at: 0...9) == Array(0...9)) }
}
