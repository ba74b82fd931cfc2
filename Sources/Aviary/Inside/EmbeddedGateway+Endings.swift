internal import CoreTypes
internal import ReplicaEngine

/// Those who wait, and get no result. They decide by what they are told whether to try again, so it must be true:
/// - what the engine was not given was not done, and waits on where that leads to something;
/// - what it took, and was not seen applied, may be done all the same, now or later. Nobody here will know.
extension EmbeddedGateway {
    /// While the replica takes over the state of another one, the engine forgets what it took, and what it is asked for.
    /// Some of that was sent to the others, who may have done it.
    func servingChanged(_ isServing: Bool) {
        self.isServing = isServing
        guard !isServing else {
            isToAskAgain = true
            return
        }
        deliver()
        for session in sessions.values {
            session.end(.unknown("this replica took over the state of another one before it saw the result"))
        }
        sessions.removeAll()
        // A session that nobody knows of ends by itself, so one more may be asked for.
        postponed += openings.values
        openings.removeAll()
        endStreams(AviaryError(.notReady, "the replica took over the state of another one; read anew, and watch again"))
    }

    /// Goes on with what had to wait: what the engine forgot, and the writes whose session is renewed.
    ///
    /// - Returns: whether the engine was given anything.
    func goOn(with engine: ReplicaEngine) -> Bool {
        guard isToAskAgain, isServing else { return submitHeld(to: engine) }
        isToAskAgain = false
        let openings = postponed
        postponed.removeAll()
        for opening in openings { ask(opening, engine) }
        if let barrierAttachment {
            for token in barriers.keys.sorted() { engine.barrier(barrierAttachment, token: token) }
        }
        return true
    }

    func engineStopped(_ reason: String) { stop(reason, .stopped(reason), AviaryError(.stopped, reason)) }

    /// The engine is closed: whoever has no answer by now gets none, and streams end.
    func close() { stop(Self.closedReason, .unknown("the store was closed before it had the result"), nil) }

    /// What a write is told that comes too late.
    static let closedReason = ReplicaEngine.closedReason

    /// - Parameters:
    ///   - outcome: of writes that the engine took.
    ///   - error: that streams end with.
    private func stop(_ reason: String, _ outcome: WriteOutcome, _ error: AviaryError?) {
        stopReason = stopReason ?? reason
        deliver()
        for session in sessions.values { session.end(outcome) }
        failHeld(AviaryError(.stopped, reason))
        for opening in Array(openings.values) + postponed { opening.done?(.failure(.refusedSession(.stopped))) }
        openings.removeAll()
        postponed.removeAll()
        for barrier in barriers.values { barrier(false) }
        barriers.removeAll()
        endStreams(error)
    }

    /// Ends every stream of events.
    private func endStreams(_ error: AviaryError?) {
        for watch in watches.values { watch.stream.end(error) }
        watches.removeAll()
    }
}
