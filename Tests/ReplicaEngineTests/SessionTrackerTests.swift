import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Session tracking")
struct SessionTrackerTests {
    private let start = Tick(rawValue: 10_000)

    private func tracker(count: UInt64) -> SessionTracker {
        let tracker = SessionTracker(periodMilliseconds: 500, now: start)
        for number in 1...count {
            tracker.add(SessionID(rawValue: number), .none, timeoutMilliseconds: 2_000, heard: start)
        }
        return tracker
    }

    private func numbers(_ sessions: [(session: SessionID, attachment: AttachmentID)]) -> [UInt64] {
        sessions.map(\.session.rawValue)
    }

    @Test("sessions that are due together are checked up to the limit, and the rest in later calls")
    func pieces() {
        let tracker = tracker(count: 1_000)
        #expect(tracker.takeExpired(now: start.adding(milliseconds: 1_999), lookCount: .max).isEmpty)
        let end = start.adding(milliseconds: 3_000)
        var expired: [UInt64] = []
        for _ in 0..<10 {
            let piece = numbers(tracker.takeExpired(now: end, lookCount: 100))
            #expect(piece.count == 100)
            #expect(piece == piece.sorted())
            expired += piece
        }
        #expect(expired.sorted() == Array(1...1_000))
        #expect(tracker.touch(SessionID(rawValue: 1), at: end) == false)
        #expect(tracker.takeExpired(now: end.adding(milliseconds: 60_000), lookCount: .max).isEmpty)
    }

    @Test("a due session that is touched before it is checked does not expire")
    func heardInTime() {
        let tracker = tracker(count: 100)
        let end = start.adding(milliseconds: 3_000)
        var expired = numbers(tracker.takeExpired(now: end, lookCount: 40))
        let rest = (1...100).filter { !expired.contains($0) }
        for number in rest { #expect(tracker.touch(SessionID(rawValue: number), at: end) == true) }
        let later = end.adding(milliseconds: 1_900)
        #expect(tracker.takeExpired(now: later, lookCount: .max).isEmpty)
        expired += numbers(tracker.takeExpired(now: later.adding(milliseconds: 1_500), lookCount: .max))
        #expect(expired.sorted() == Array(1...100))
    }

    @Test("the search stops when the caller has enough sessions")
    func enough() {
        let tracker = tracker(count: 10)
        let end = start.adding(milliseconds: 3_000)
        var count = 0
        let first = tracker.takeExpired(now: end, lookCount: .max) { _ in
            count += 1
            return count == 3
        }
        #expect(first.count == 3)
        #expect(tracker.takeExpired(now: end, lookCount: .max).count == 7)
    }

    @Test("a session that is attached with a shorter timeout expires by that one, and only once")
    func shorterTimeout() {
        let tracker = tracker(count: 1)
        tracker.add(SessionID(rawValue: 1), AttachmentID(rawValue: 7), timeoutMilliseconds: 300, heard: start)
        #expect(
            tracker.takeExpired(now: start.adding(milliseconds: 500), lookCount: .max).map(\.attachment.rawValue) == [7]
        )
        #expect(tracker.takeExpired(now: start.adding(milliseconds: 9_000), lookCount: .max).isEmpty)
    }
}
