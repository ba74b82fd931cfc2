import Testing

@testable import ZooKeeperServer

@Suite("limits on unauthenticated connections")
struct UnauthenticatedConnectionsTests {
    private final class Connection {}

    private static let second: Int64 = 1_000_000_000

    @Test(
        "a new connection evicts only an older one whose grace period is over, and a full address evicts only its own")
    func room() {
        var unauthenticated = UnauthenticatedConnections<Connection>(countMax: 3, perAddressMax: 2)
        let all = (0..<6).map { _ in Connection() }
        let arrivals: [(address: UInt8, second: Int64)] = [(1, 0), (2, 0), (2, 0), (3, 1), (2, 2), (3, 2)]
        let losers = zip(all, arrivals).map { connection, arrival in
            let loser = unauthenticated.add(connection, from: [arrival.address], at: arrival.second * Self.second)
            return all.firstIndex { $0 === loser }
        }
        #expect(losers == [nil, nil, nil, 3, 1, 0] && unauthenticated.entries.count == 3)
    }

    @Test("handshakes from a failing address start 5 ms apart, and delay no other address")
    func pacing() {
        let pacer = HandshakePacer()
        for _ in 0..<100 { pacer.noteFailure(of: [1], at: 0) }
        let starts = [1, 2].map { (address: UInt8) in
            (Int64(0)..<100).count { millisecond in
                pacer.noteFailure(of: [1], at: millisecond * 1_000_000)
                return pacer.admits([address], at: millisecond * 1_000_000)
            }
        }
        #expect(starts == [20, 100])
    }

    @Test("an address may fail 100 times in a burst, then 10 times per second")
    func budget() {
        var budget = FailureBudget()
        let counts = [0, 1, 60].map { (second: Int64) in
            (0..<1_000).count { _ in
                defer { budget.noteFailure(of: [1], at: second * Self.second) }
                return !budget.isSpent(by: [1], at: second * Self.second)
            }
        }
        #expect(counts == [100, 10, 100] && !budget.isSpent(by: [2], at: 60 * Self.second))
    }
}
