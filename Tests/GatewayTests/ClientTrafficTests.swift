import CoreTypes
import Testing

@testable import Gateway

@Suite("Client activity tracking")
struct ClientTrafficTests {
    private let start: Int64 = 1_000_000_000
    private let pause = ClientTraffic.quietNanoseconds + 1
    private let first = AttachmentID(rawValue: 1)
    private let second = AttachmentID(rawValue: 2)

    @Test("the event loop is quiet without clients")
    func nobody() {
        let traffic = ClientTraffic()
        #expect(traffic.isQuiet(at: start, outstandingCount: 0))
    }

    @Test("the event loop may block for a single client's only command, but not for several commands or during reads")
    func oneClient() {
        var traffic = ClientTraffic()
        traffic.heard(from: first, at: start)
        #expect(!traffic.isQuiet(at: start, outstandingCount: 1))
        let later = start + pause
        traffic.heard(from: first, at: later)
        #expect(traffic.isQuiet(at: later, outstandingCount: 1))
        #expect(!traffic.isQuiet(at: later, outstandingCount: 2))
        #expect(!traffic.isQuiet(at: later, outstandingCount: 0))
        #expect(traffic.isQuiet(at: later + pause, outstandingCount: 0))
    }

    @Test("a second active client keeps the event loop from blocking for a while")
    func twoClients() {
        var traffic = ClientTraffic()
        traffic.heard(from: first, at: start)
        let later = start + pause
        traffic.heard(from: second, at: later)
        #expect(!traffic.isQuiet(at: later + pause - 1, outstandingCount: 1))
        #expect(traffic.isQuiet(at: later + pause, outstandingCount: 1))
    }

    /// Simulates event-loop iterations with the given numbers of connections, and counts the immediate answers.
    private func atOnceCount(_ traffic: inout ClientTraffic, turns: [Int]) -> Int {
        turns.reduce(0) { sum, count in
            let atOnce = (0..<count).count { _ in traffic.takeAnswerAtOnce() }
            if atOnce < count { traffic.turnEnded(answeringCount: count - atOnce) }
            return sum + atOnce
        }
    }

    @Test("few connections are nearly always answered at once", arguments: [1, 2, ClientTraffic.crowdCountMin - 1])
    func few(count: Int) {
        var traffic = ClientTraffic()
        #expect(atOnceCount(&traffic, turns: Array(repeating: count, count: 1_000)) >= count * 900)
    }

    @Test(
        "many connections are answered in batches, even in small iterations, until the load ends",
        arguments: [7, 16, 32, 1_000])
    func crowd(count: Int) {
        var traffic = ClientTraffic()
        _ = atOnceCount(&traffic, turns: Array(repeating: count, count: 100))
        #expect(atOnceCount(&traffic, turns: [count, 1, 2, 1, count, 1, 1, 1, count]) == 0)
        #expect(atOnceCount(&traffic, turns: Array(repeating: 1, count: 20)) == 20 - ClientTraffic.smallTurnCountMax)
    }
}
