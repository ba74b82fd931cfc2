import Testing

@testable import ZooKeeperServer

@Suite("ConnectionLifecycle")
struct ConnectionLifecycleTests {
    private func lifecycle(after events: ConnectionLifecycle.Event...) -> ConnectionLifecycle {
        var lifecycle = ConnectionLifecycle()
        for event in events { lifecycle.handle(event) }
        return lifecycle
    }

    @Test("only a connection that was answered in text lingers")
    func lingering() {
        let text = lifecycle(after: .textAnswered, .lastResponseQueued, .lastResponseWritten)
        #expect(text.state == .lingering && text.discardsInput)
        let frames = lifecycle(after: .framesDetected, .lastResponseQueued, .lastResponseWritten)
        #expect(frames.state == .flushing && !frames.discardsInput)
    }

    @Test("a half-close is remembered across pauses")
    func halfClose() {
        var connection = lifecycle(after: .framesDetected, .inputPaused, .inputClosed, .inputResumed, .inputPaused)
        #expect(connection.isPaused)
        connection.handle(.inputResumed)
        #expect(connection.state == .halfClosed && !connection.isPaused)
    }

    @Test("the shutdown begins once, and a closed connection ignores late events")
    func lateEvents() {
        var connection = lifecycle(after: .textAnswered)
        let applied = [.lastResponseQueued, .lastResponseQueued, .channelClosed, .lastResponseWritten].map {
            connection.handle($0)
        }
        #expect(applied == [true, false, true, false] && connection.state == .closed)
    }
}
