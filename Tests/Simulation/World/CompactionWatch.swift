import CoreTypes
import ReplicaEngine
import Synchronization
import ZnodeTree

/// Requests compactions and scrubs from one process, and cancels jobs, as an operator would. Each request must be answered,
/// and a compaction must begin with the slots that were applied before its request.
final class CompactionWatch {
    private final class Answer: Sendable {
        let isSuccess = Mutex<Bool?>(nil)
    }

    private var request: (slot: Slot?, answer: Answer)?
    private var visitCount: UInt64 = 0

    /// About two seconds.
    private static let visitsPerRequest: UInt64 = 50

    var isWaiting: Bool { request != nil }

    /// Called when a process starts.
    func forgetRequest() { request = nil }

    /// Called at each maintenance event. Does nothing in even seeds, or with a mutant.
    func visit(_ replica: SimulatedReplica, _ engine: ReplicaEngine, in world: World) {
        guard world.options.mutant == nil, !world.options.seed.isMultiple(of: 2) else { return }
        visitCount += 1
        if world.phase == .safety, visitCount.isMultiple(of: 17) {
            _ = engine.cancel([Job.merge, .compaction, .scrub][Int(visitCount % 3)])
        }
        if let (slot, answer) = request {
            guard let isSuccess = answer.isSuccess.withLock({ $0 }) else { return }
            request = nil
            guard isSuccess, let slot else { return }
            world.counters.compactions += 1
            if let store = engine.store as? SimulatedStore, store.compactedSlot < slot {
                world.fail(.safety, "compaction: \(replica) began before a checkpoint of slot \(slot.rawValue)")
            }
        } else if world.phase == .safety, visitCount.isMultiple(of: Self.visitsPerRequest) {
            let answer = Answer()
            guard !visitCount.isMultiple(of: 3) else {
                request = (nil, answer)
                return engine.requestScrub { _ in answer.isSuccess.withLock { $0 = true } }
            }
            request = (engine.appliedSlot, answer)
            engine.requestCompaction { result in answer.isSuccess.withLock { $0 = (try? result.get()) != nil } }
        }
    }
}
