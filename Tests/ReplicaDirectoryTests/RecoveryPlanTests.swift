import CoreTypes
import DurableLog
import SystemPackage
import Testing

@testable import ReplicaDirectory

struct RecoveryPlanTests {
    private let base = RebuildBase.snapshot("/data/snapshots/newest", Slot(rawValue: 80))
    private let history = (1...3).map {
        HistoryFile(path: FilePath("/data/\($0)"), slot: Slot(rawValue: $0), byteCount: 100)
    }

    /// An intact directory with a snapshot at slot 80, a checkpoint at 90 and a log up to 100.
    private func survey() -> DirectorySurvey {
        let id = Identifier128(high: 1, low: 1)
        let identity = DirectoryIdentity(
            cluster: ClusterID(id), incarnation: Incarnation(id), replica: ReplicaID(rawValue: 1))
        var survey = DirectorySurvey(
            path: "/data", identity: identity, store: StoreFinding(checkpoint: Slot(rawValue: 90)))
        survey.newestSnapshot = Slot(rawValue: 80)
        return survey
    }

    private func corruptStore(freeByteCount: Int) -> DirectorySurvey {
        var survey = survey()
        survey.store.fault = EngineError(.damagedStore, "corrupt")
        survey.sources = RebuildSources(base: base, rowByteCount: 400, freeByteCount: freeByteCount, history: history)
        return survey
    }

    @Test(
        "only the markers that need an operator refuse a start, and before any step",
        arguments: DirectoryMarker.allCases)
    func markers(marker: DirectoryMarker) {
        var survey = corruptStore(freeByteCount: 1_000)
        survey.markers = [marker]
        let plan = RecoveryPlan(survey)
        let refuses = [.secondTree, .disputed, .outdated].contains(marker)
        #expect(plan.refusal?.obstacle == (refuses ? .marker : nil))
        #expect(plan.steps == (refuses ? [] : [.rebuildStore(base)]))
        #expect(RecoveryPlan(survey, for: .repair).steps == [.rebuildStore(base)])
    }

    @Test(
        "a rebuild removes only the history that it needs, and none if all is too little",
        arguments: [(500, 0), (499, 1), (399, 2), (100, 3), (99, 0)])
    func space(freeByteCount: Int, removedCount: Int) {
        let removal: [RecoveryStep] = removedCount == 0 ? [] : [.removeHistory(Array(history.prefix(removedCount)))]
        #expect(RecoveryPlan(corruptStore(freeByteCount: freeByteCount)).steps == removal + [.rebuildStore(base)])
    }

    @Test("a start gives up only segments that a snapshot covers, and a repair also later ones", arguments: [80, 81])
    func front(lastSlot: UInt64) {
        var survey = survey()
        let last = Slot(rawValue: lastSlot)
        survey.log.fault = EngineError(.damaged, "truncated")
        survey.log.fileFaults = LogFinding.FileFaults(front: ["/data/log/1"], firstSlotKept: last.next, lastSlot: last)
        let step = RecoveryStep.setAsideSegments(["/data/log/1"], last.next)
        #expect(RecoveryPlan(survey).steps == (lastSlot == 80 ? [step] : []))
        #expect(RecoveryPlan(survey).refusal?.obstacle == (lastSlot == 80 ? nil : .log))
        #expect(RecoveryPlan(survey, for: .repair).steps == [step])
    }

    @Test("a directory without a tree begins one only with permission, and otherwise joins or is refused")
    func firstStart() {
        func outcome(_ survey: FirstStartSurvey, _ change: (inout FirstStartTerms) -> Void) -> String {
            var terms = FirstStartTerms()
            change(&terms)
            let plan = RecoveryPlan(survey, terms: terms)
            #expect(plan.refusal == nil || !plan.mayBeginTree)
            return plan.refusal.map { "\($0.obstacle)" } ?? (plan.mayBeginTree ? "begins" : "joins")
        }
        let empty = FirstStartSurvey(path: "/data")
        let permitted = FirstStartSurvey(path: "/data", hasInitializeFile: true)
        let used = FirstStartSurvey(path: "/data", fault: EngineError(.damaged, "a log"), hasInitializeFile: true)
        #expect(outcome(empty) { _ in } == "begins")
        #expect(outcome(used) { $0.isInitializing = true } == "otherData")
        // Each obstacle, and its outcomes for a request to initialize and for a server that has other voters.
        let obstacles: [((inout FirstStartTerms) -> Void, String, String)] = [
            ({ $0.autocreates = false }, "begins", "joins"),
            ({ $0.clusterRecord = "/zoo.cfg.cluster" }, "noTree", "begins"),
        ]
        for (forbid, onRequest, withVoters) in obstacles {
            #expect(outcome(empty, forbid) == "noTree")
            #expect(outcome(permitted, forbid) == onRequest)
            let initialized = outcome(empty) {
                forbid(&$0)
                $0.isInitializing = true
            }
            #expect(initialized == onRequest)
            let member = outcome(empty) {
                forbid(&$0)
                $0.hasOtherVoters = true
            }
            #expect(member == withVoters)
        }
    }

    @Test("a store without a base, or one that is merely inaccessible, is left alone")
    func noRebuild() {
        var survey = corruptStore(freeByteCount: 0)
        survey.sources?.base = nil
        #expect(RecoveryPlan(survey).refusal?.error.kind == .damagedStore)
        survey = corruptStore(freeByteCount: 1_000)
        survey.store.fault = EngineError(.directoryNotUsable, "permission denied")
        #expect(RecoveryPlan(survey).refusal?.error == survey.store.fault)
    }
}
