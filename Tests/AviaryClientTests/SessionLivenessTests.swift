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

    @Test("a late reply does not reopen a session that a caller has seen as ended", arguments: [false, true])
    func lateReply(reopens: Bool) throws {
        let liveness = SessionLiveness(try NetworkRuntime(ZooKeeperClient.Options()))
        liveness.confirm(until: .now(), reopens: reopens)
        #expect(!liveness.isOpen)
        liveness.confirm(until: .now() + .hours(1), reopens: reopens)
        #expect(liveness.isOpen == reopens)
    }
}
