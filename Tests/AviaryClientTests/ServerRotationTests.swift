import CoreTypes
import Testing

@testable import AviaryClient

@Suite("The order and time limits of connection attempts")
struct ServerRotationTests {
    private let servers = (1...5).map { ServerAddress("server\($0)") }

    @Test("each round tries every server, and clients differ in the server that follows a given one")
    func order() {
        var generator = SplitMix64(seed: 1)
        var successors: Set<ServerAddress> = []
        for _ in 0..<100 {
            var rotation = ServerRotation(servers, using: &generator)
            var (tried, pauses): ([ServerAddress], [Bool]) = ([], [])
            for _ in servers {
                tried.append(rotation.current)
                pauses.append(rotation.failed(isTimeout: false, using: &generator) > 0)
            }
            #expect(Set(tried) == Set(servers) && pauses == [false, false, false, false, true])
            if tried[0] == servers[0] { successors.insert(tried[1]) }
        }
        #expect(successors == Set(servers.dropFirst()))
    }

    @Test(
        "the servers share a third of the session timeout, and only timeouts raise the limit", arguments: [false, true])
    func limits(isTimeout: Bool) {
        var generator = SplitMix64(seed: 1)
        var rotation = ServerRotation(servers, using: &generator)
        var limits: [Int64] = []
        for _ in 0..<5 {
            limits.append(rotation.attemptMilliseconds(sessionTimeout: 30_000))
            for _ in servers { _ = rotation.failed(isTimeout: isTimeout, using: &generator) }
        }
        #expect(limits == (isTimeout ? [2_000, 4_000, 8_000, 16_000, 20_000] : Array(repeating: 2_000, count: 5)))
        rotation.succeeded()
        #expect(rotation.attemptMilliseconds(sessionTimeout: 30_000) == 2_000)
    }
}
