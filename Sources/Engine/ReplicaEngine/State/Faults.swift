/// Reacts to the failures that components cannot handle. `ReplicaEngine` documents each reaction.
protocol FaultHandler: AnyObject {
    func stop(_ reason: String)
    func storeFailed(_ reason: String)
    func corruptionFound(_ reason: String)
}

/// Whether the engine has stopped, and where components report failures.
///
/// A report is the only call from a component to the engine. The reaction is complete when the call returns.
final class Faults {
    /// The reason why the engine stopped permanently; nil while it runs.
    @safe @exclusivity(unchecked) private(set) var stopReason: String?
    /// The engine, which owns this object. A weak reference would slow down every retain of the engine.
    unowned var handler: (any FaultHandler)?

    /// Records that the engine has stopped. The first reason is kept.
    func markStopped(_ reason: String) { stopReason = stopReason ?? reason }

    func stop(_ reason: String) { handler?.stop(reason) }
    func storeFailed(_ reason: String) { handler?.storeFailed(reason) }
    func corruptionFound(_ reason: String) { handler?.corruptionFound(reason) }
}
