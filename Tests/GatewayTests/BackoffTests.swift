import Testing

@testable import Gateway

@Suite("The backoff of heavy clients")
struct BackoffTests {
    private let millisecond: Int64 = 1_000_000

    private func backoff(base: Int64, then latency: Int64, wasContended: Bool = true) -> Backoff {
        var backoff = Backoff()
        backoff.noteWrite(latency: base, wasContended: false, at: 0)
        backoff.noteWrite(latency: latency, wasContended: wasContended, at: 0)
        return backoff
    }

    @Test("starts only after a write that was slow next to a heavy client")
    func start() {
        #expect(backoff(base: millisecond / 5, then: 3 * millisecond).writeCountMax(at: 0) == 64)
        #expect(backoff(base: millisecond / 5, then: 3 * millisecond, wasContended: false).writeCountMax(at: 0) == .max)
        #expect(backoff(base: millisecond / 10, then: millisecond).writeCountMax(at: 0) == .max)
        #expect(backoff(base: 5 * millisecond, then: 20 * millisecond).writeCountMax(at: 0) == .max)
    }

    @Test("allows more writes in flight on a slower disk")
    func slowDisk() {
        #expect((1_000..<1_100).contains(backoff(base: 5 * millisecond, then: 40 * millisecond).writeCountMax(at: 0)))
    }

    @Test("pauses for a third of the time, in pieces of at most 4 ms, and ends after ten seconds")
    func pauses() {
        let backoff = backoff(base: millisecond, then: 10 * millisecond)
        let waits = (0..<20_000).compactMap { step in
            backoff.pauseEnd(at: step * millisecond).map { $0 - step * millisecond }
        }
        #expect((3_330...3_334).contains(waits.count) && waits.max() == 4 * millisecond)
        #expect(backoff.writeCountMax(at: 10_000 * millisecond) == .max)
    }

    @Test("adapts to a disk that has become slower")
    func drift() {
        var backoff = backoff(base: millisecond / 5, then: millisecond / 5)
        for step in 0..<Int64(2_000) {
            backoff.noteWrite(latency: 10 * millisecond, wasContended: true, at: step * 10 * millisecond)
        }
        #expect(backoff.writeCountMax(at: 20_000 * millisecond) == .max)
    }
}
