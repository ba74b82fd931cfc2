package import CoreTypes
internal import PosixIO
package import ReplicaEngine
internal import Synchronization

/// Tells any thread whether a replica's tree is too stale to read, by the bound that servers apply to their clients.
package final class StalenessBound: Sendable {
    private let milliseconds: UInt64
    /// The tree has every write that was acknowledged before this tick. It stands still if the driver does.
    private let confirmedTick = Atomic<UInt64>(0)

    /// A replica learns of a quorum's confirmation with the next heartbeats.
    private static let confirmationMillisecondsMax = 500

    package init(sessionTimeoutMilliseconds: Int) {
        milliseconds =
            max(UInt64(clamping: sessionTimeoutMilliseconds), UInt64(SessionOpening.clusterTimeoutMillisecondsMin)) / 3
    }

    /// Called by the driver after each tick.
    package func follow(_ engine: ReplicaEngine) {
        confirmedTick.store(engine.confirmedTick?.rawValue ?? 0, ordering: .releasing)
    }

    package func isExceeded(at now: Tick) -> Bool {
        let confirmed = confirmedTick.load(ordering: .acquiring)
        return confirmed == 0 || now.rawValue > confirmed + milliseconds
    }

    func check(_ name: String) throws(AviaryError) {
        guard isExceeded(at: MonotonicClock.tick), !Safeguards.areSkipped else { return }
        throw AviaryError(
            .notReady,
            "\(name.short): not read, because this replica may lack writes that are more than \(milliseconds) ms old; it is cut off, "
                + "removed, stopped or behind (see status); call sync first, or read with ReadConsistency.stale")
    }

    /// Called after a quorum has answered a call, so that the caller's next read succeeds at the end of an outage.
    func awaitConfirmation() async {
        for _ in 0..<Self.confirmationMillisecondsMax / 5 {
            guard isExceeded(at: MonotonicClock.tick), !CallLimit.isGivenUp else { return }
            try? await Task.sleep(for: .milliseconds(5))
        }
    }
}
