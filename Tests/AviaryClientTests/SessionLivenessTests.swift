import NIOCore
import Testing

@testable import AviaryClient

@Suite("The client's session liveness", .timeLimit(.minutes(5)))
struct SessionLivenessTests {
    @Test("a waiter notices the deadline although the event loop runs no timer")
    func withoutEventLoop() async throws {
        let liveness = SessionLiveness(try NetworkRuntime(ZooKeeperClient.Options()))
        let deadline = NIODeadline.now() + .milliseconds(50)
        liveness.confirm(until: deadline, reopens: false)
        await liveness.waitForEnd()
        #expect(!Task.isCancelled && !liveness.isOpen && NIODeadline.now() >= deadline)
    }
}
