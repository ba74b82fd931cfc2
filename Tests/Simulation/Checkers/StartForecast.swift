import CoreTypes
import ReplicaEngine
import SystemPackage
import TestDoubles

/// Checks that the plan which `aviaryctl inspect` would print for a disk predicts the real start.
struct StartForecast {
    private let plan: RecoveryPlan
    /// A store that is corrupt in its rows can need a rebuild that no survey foresees.
    private let isStoreSuspect: Bool

    /// Returns nil before the directory's first start.
    init?(_ replica: SimulatedReplica, commandVersionMax: UInt16) {
        // Without the locks, the survey would assume a running server, and ignore an unfinished last group.
        let disk = MemoryFileSystem(image: replica.disk.image)
        guard let directory = try? DataDirectory("/data", logDirectory: nil, fileSystem: disk, access: .tool),
            case .founded(let identity)? = try? directory.readState()
        else { return nil }
        let surveyor = DirectorySurveyor(directory, of: identity, store: ClosedModelStore(replica: replica) {})
        plan = RecoveryPlan(surveyor.survey(), for: .start(commandVersionMax: commandVersionMax))
        isStoreSuspect = replica.base.isCorrupt
    }

    /// Returns the contradiction, if there is one.
    func check(started engine: ReplicaEngine) -> String? {
        if let refusal = plan.refusal { return "the server started, but the plan refuses: \(refusal.error)" }
        let rebuilds = plan.steps.contains { if case .rebuildStore = $0 { true } else { false } }
        guard rebuilds != engine.replay.wasRebuilt, rebuilds || !isStoreSuspect else { return nil }
        return "the plan has the steps \(plan.steps), but the start reports \(engine.replay.notices)"
    }

    /// A plan foresees neither a lack of space nor a wrong configuration.
    func check(failed error: EngineError) -> String? {
        guard plan.refusal?.error.kind != error.kind, !isStoreSuspect, plan.refusal != nil || !error.isAccessFailure
        else { return nil }
        return "the start failed with \(error), but the plan has \(plan.refusal?.error.description ?? "no refusal")"
    }
}
