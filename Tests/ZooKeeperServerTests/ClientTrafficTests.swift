import CoreTypes
import Testing

@testable import ZooKeeperServer

@Suite("How busy clients keep the loop")
struct ClientTrafficTests {
    private let start: Int64 = 1_000_000_000
    private let pause = ClientTraffic.quietNanoseconds + 1
    private let first = AttachmentID(rawValue: 1)
    private let second = AttachmentID(rawValue: 2)

    @Test("a loop that nobody speaks to is quiet")
    func nobody() {
        let traffic = ClientTraffic()
        #expect(traffic.isQuiet(at: start, outstandingCount: 0))
    }

    @Test("one client's one command is waited for; not one of several, and not for one that only reads")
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

    @Test("a second client that is heard of keeps the loop free, for a while")
    func twoClients() {
        var traffic = ClientTraffic()
        traffic.heard(from: first, at: start)
        let later = start + pause
        traffic.heard(from: second, at: later)
        #expect(!traffic.isQuiet(at: later + pause - 1, outstandingCount: 1))
        #expect(traffic.isQuiet(at: later + pause, outstandingCount: 1))
    }

    /// Lets turns of so many connections pass as the server would, and counts the answers that left at once.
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

    @Test("a crowd is answered together, its small turns too, until it is gone", arguments: [7, 16, 32, 1_000])
    func crowd(count: Int) {
        var traffic = ClientTraffic()
        _ = atOnceCount(&traffic, turns: Array(repeating: count, count: 100))
        #expect(atOnceCount(&traffic, turns: [count, 1, 2, 1, count, 1, 1, 1, count]) == 0)
        #expect(atOnceCount(&traffic, turns: Array(repeating: 1, count: 20)) == 20 - ClientTraffic.smallTurnCountMax)
    }
}
