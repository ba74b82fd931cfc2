internal import CoreTypes
internal import DirectoryTools
internal import DurableLog
internal import PosixIO
internal import ReplicaDirectory
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree
internal import ZooKeeperWire

/// The history in a data directory or archive. The log stores requests, so their effects come from executing them with
/// the change feed's recorder.
struct AviaryRecording: Recording {
    let tree: StoppedTree

    init(_ directory: StoppedDirectory, from base: FilePath?, in scratch: ScratchDirectory) throws(EngineError) {
        var snapshot = base?.followingLink()
        if snapshot == nil { snapshot = try Self.oldestSnapshot(directory) }
        guard let snapshot else {
            let store = try StoppedTree.openStore(in: scratch.path, isReadOnly: false)
            tree = try StoppedTree(directory, store, isScratch: true, in: scratch)
            return
        }
        let header = try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotReader(snapshot, fileSystem: RealFileSystem()).header
        }
        guard header.cluster == directory.state.cluster else {
            throw EngineError(.directoryNotUsable, "\(snapshot) belongs to another cluster")
        }
        tree = try StoppedTree(directory, from: snapshot, in: scratch)
    }

    /// Returns the oldest snapshot that the log continues, or nil if the log starts from an empty tree.
    private static func oldestSnapshot(_ directory: StoppedDirectory) throws(EngineError) -> FilePath? {
        let log = try directory.openLog(firstSlotNeeded: Slot(rawValue: .max), tolerance: .salvaging)
        let start = max(log.segments.first?.highestSlotBefore ?? Slot.none, log.recovered.baseSlot)
        if start == Slot.none { return nil }
        guard let oldest = directory.snapshots.filter({ $0.slot >= start }).min(by: { $0.slot < $1.slot }) else {
            throw EngineError(
                .directoryNotUsable,
                "\(directory.name): the log continues none of the snapshots; specify one with --from")
        }
        return oldest.path
    }

    func applyLog(_ body: (Int64, [RecordedHistory.Write]) -> Void) throws(EngineError) {
        let recorder = ChangeRecorder()
        tree.output.changes = recorder
        try tree.apply { _ throws(EngineError) in
            do throws(JuteError) {
                try Self.decode(recorder.bytes, body)
            } catch {
                throw EngineError(.damaged, "the changes before \(tree.position) cannot be decoded: \(error)")
            }
        }
        guard !tree.isStuck else {
            throw EngineError(
                .damaged, "slot \(tree.slotToRead.rawValue) is corrupt on this server; use another server's history")
        }
    }

    private static func decode(_ bytes: ByteBuilder, _ body: (Int64, [RecordedHistory.Write]) -> Void) throws(JuteError)
    {
        var reader = JuteReader(bytes.bytes)
        var (zxid, time, writes) = (0 as Int64, 0 as Int64, [RecordedHistory.Write]())
        while reader.remaining > 0 {
            let next = try reader.int64()
            if next != zxid {
                body(time, writes)
                (zxid, writes) = (next, [])
            }
            time = try reader.int64()
            let kind = ChangeRecord.Kind(rawValue: try reader.byte())
            var write = RecordedHistory.Write(kind: .delete, path: [UInt8](copying: try reader.string()))
            // Skip the ACL. A negative length refers to an earlier copy.
            let aclByteCount = try reader.int32()
            for _ in 0..<max(0, aclByteCount) { _ = try reader.byte() }
            if kind != .deleted {
                write.kind = kind == .created ? .create : .set
                _ = try Stat(from: &reader)
                if let data = try reader.buffer() { write.data = [UInt8](copying: data) }
            }
            if kind != .accessChanged { writes.append(write) }
        }
        body(time, writes)
    }
}
