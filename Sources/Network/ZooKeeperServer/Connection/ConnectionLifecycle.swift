/// The life cycle of a client's channel. `ConnectionStateMachine` has the phase of the session that it carries.
///
/// ```
/// identifying ─┬─> active <──> starting
///              │     ↑↓
///              │   paused ──> halfClosedPaused <──> halfClosed
///              │
///              │   (any state above) ──> flushing ──────────────> closed
///              └─> answeringText ──> flushingText ──> lingering ──> closed
/// ```
///
/// The channel can close in any state. Timers and write completions can arrive after that, so an event that does not
/// apply to the current state is ignored.
struct ConnectionLifecycle {
    enum State {
        /// The first bytes have not shown yet which protocol the client speaks.
        case identifying
        /// Frames are handled as they arrive.
        case active
        /// The session is established. Requests that followed the connect request wait for the end of the current slot.
        case starting
        /// Complete requests wait in the input buffer, because of backpressure or a login in progress.
        case paused
        /// The client shut down its output while the connection was paused.
        case halfClosedPaused
        /// The client has shut down its output, and its last buffered requests are being handled.
        case halfClosed
        /// The client gets a single response: to a four-letter word, or to a protocol that this port does not speak.
        case answeringText
        /// The last response is being written. The channel closes afterwards.
        case flushing
        /// The response to a four-letter word or to a foreign protocol is being written. Afterwards the server shuts
        /// down its output and waits for the client to close.
        case flushingText
        /// The server has shut down its output, and waits for the client to close.
        case lingering
        case closed
    }

    enum Event {
        case framesDetected
        case textAnswered
        case sessionEstablished
        case inputPaused
        case inputResumed
        /// The client shut down its output.
        case inputClosed
        case lastResponseQueued
        case lastResponseWritten
        case channelClosed
    }

    private(set) var state = State.identifying

    /// Whether complete requests wait in the input buffer until the connection resumes.
    var isPaused: Bool { state == .paused || state == .halfClosedPaused }

    /// Whether further input is read only to be discarded, such as the newline after a four-letter word.
    var discardsInput: Bool { state == .answeringText || state == .flushingText || state == .lingering }

    /// - Returns: whether the event applied to the current state.
    @discardableResult
    @inline(__always)
    mutating func handle(_ event: Event) -> Bool {
        switch (event, state) {
        case (.framesDetected, .identifying): state = .active
        case (.textAnswered, .identifying): state = .answeringText
        case (.sessionEstablished, .active): state = .starting
        case (.inputPaused, .active), (.inputPaused, .starting): state = .paused
        case (.inputPaused, .halfClosed): state = .halfClosedPaused
        case (.inputResumed, .starting), (.inputResumed, .paused): state = .active
        case (.inputResumed, .halfClosedPaused): state = .halfClosed
        case (.inputClosed, .paused): state = .halfClosedPaused
        case (.lastResponseQueued, .answeringText): state = .flushingText
        case (.lastResponseQueued, .identifying), (.lastResponseQueued, .active), (.lastResponseQueued, .starting),
            (.lastResponseQueued, .paused), (.lastResponseQueued, .halfClosedPaused),
            (.lastResponseQueued, .halfClosed):
            state = .flushing
        case (.lastResponseWritten, .flushingText): state = .lingering
        case (.channelClosed, _): state = .closed
        default: return false
        }
        return true
    }
}
