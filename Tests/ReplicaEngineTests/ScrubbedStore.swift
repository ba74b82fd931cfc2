import CoreTypes
import SnapshotFile
import SystemPackage
import ZnodeTree

@testable import ReplicaEngine

/// A store whose scrub returns a result that the test chooses.
final class ScrubbedStore: EngineStore {
    let conversionNotice: String? = nil
    private let store: any EngineStore
    private let result: Result<[String], MaintenanceFailure>

    init(_ store: any EngineStore, _ result: Result<[String], MaintenanceFailure>) {
        self.store = store
        self.result = result
    }

    func scrub(afterBytes: @escaping @Sendable (Int) -> Bool) throws(MaintenanceFailure) -> [String] {
        try result.get()
    }

    func makeReader() throws(StorageFault) -> any ZnodeBaseReader { try store.makeReader() }
    func writeCheckpoint(_ delta: Delta, _ control: JobControl) throws(MaintenanceFailure)
        -> StoreWork
    {
        try store.writeCheckpoint(delta, control)
    }
    func writeSnapshot(
        in snapshots: SnapshotDirectory, identity: DirectoryIdentity, time: WallClockTime, _ control: JobControl
    ) throws(MaintenanceFailure) -> SnapshotReport {
        try store.writeSnapshot(in: snapshots, identity: identity, time: time, control)
    }
    func beginReplacement(from reader: SnapshotReader) throws(MaintenanceFailure) -> any StoreReplacement {
        try store.beginReplacement(from: reader)
    }
    func switchToPrepared() throws(MaintenanceFailure) { try store.switchToPrepared() }
    var shape: StoreShape { store.shape }
    func perform(_ step: StoreStep, _ control: JobControl) throws(MaintenanceFailure) -> StoreWork {
        try store.perform(step, control)
    }
    func requireRebuild() { store.requireRebuild() }
    var metrics: [Metric] { store.metrics }
    func close() { store.close() }
}
