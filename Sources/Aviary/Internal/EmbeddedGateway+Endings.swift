internal import CoreTypes
internal import ReplicaEngine

/// Completes requests that will never get a result. Callers use the outcome to decide whether to retry, so it must be
/// accurate:
/// - A request that never reached the engine was not applied. It keeps waiting if it can still succeed.
/// - A request that the engine accepted but was not seen to apply has an unknown outcome. It may be applied now or
///   later.
extension EmbeddedGateway {
    /// Called when the replica starts (`isServing` is false) or finishes installing a snapshot from a peer. During the
    /// installation, the engine drops both its pending requests and new ones. Some pending requests were already sent
    /// to peers and may have been applied, so their outcome is unknown.
    func servingChanged(_ isServing: Bool) {
        self.isServing = isServing
        guard !isServing else {
            needsResubmit = true
            return
        }
        deliver()
        for session in sessions.values {
            session.end(.unknown("this replica installed a snapshot from a peer before the result arrived"))
        }
        sessions.removeAll()
        // Retry the pending requests to open a session after the installation. That is safe: if the dropped request did
        // create a session, that session expires unused.
        postponed += openings.values
        openings.removeAll()
        endStreams(
            AviaryError(
                .notReady, "the replica installed a snapshot from a peer; read the znodes again and set a new watch"))
    }

    /// Resubmits the requests that the engine dropped, and the writes that were waiting for a new session.
    ///
    /// - Returns: whether anything was submitted to the engine.
    func resubmitPending(with engine: ReplicaEngine) -> Bool {
        guard needsResubmit, isServing else { return submitHeld(to: engine) }
        needsResubmit = false
        let openings = postponed
        postponed.removeAll()
        for opening in openings { ask(opening, engine) }
        if let barrierAttachment {
            for token in barriers.keys.sorted() { engine.barrier(barrierAttachment, token: token) }
        }
        return true
    }

    func engineStopped(_ reason: String) { stop(reason, .stopped(reason), AviaryError(.stopped, reason)) }

    /// Called when the engine has closed. Fails all pending requests and ends all watch streams.
    func close() { stop(Self.closedReason, .unknown("the store was closed before the result arrived"), nil) }

    /// The failure reason for a write submitted after closing.
    static let closedReason = ReplicaEngine.closedReason

    /// Fails all pending requests.
    ///
    /// - Parameters:
    ///   - outcome: the outcome to report for writes that the engine accepted.
    ///   - error: the error with which watch streams end.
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
