internal import Consensus
package import CoreTypes
internal import PosixIO
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Creates a data directory from one snapshot file, for a standalone server or a member of a new cluster.
package struct DirectoryRestore {
    /// The progress of a restore.
    package struct Progress: Sendable {
        package enum Step: String, Sendable {
            case verifying = "verifying the snapshot"
            case loading = "building the store"
            case endingSessions = "expiring the old sessions"
        }

        package var step: Step
        /// The completed part of `total`. The unit depends on the step.
        package var done: UInt64
        package var total: UInt64
    }

    /// A description of the snapshot.
    package struct Source: Equatable, Sendable {
        package var slot: Slot
        package var zxid: Zxid
        /// When the snapshot was taken.
        package var time: WallClockTime
        package var cluster: ClusterID
        package var byteCount: UInt64
        package var znodeCount: UInt64
        fileprivate var checksum: UInt64
    }

    /// The least number of zxids to skip where the clock cannot be used. It covers those that the old cluster may have assigned
    /// after the snapshot. At a million commands per second, using this many takes nine years.
    package static let skippedZxidCountMin: UInt64 = 1 << 48

    private let snapshot: FilePath
    private let directory: NewDirectory
    private let skippedZxidCount: UInt64
    private let fileSystem = RealFileSystem()
    private let onProgress: (Progress) -> Void

    /// - Parameters:
    ///  - path: an empty or missing directory.
    ///   - logDirectory: a separate directory for the log, which must be empty too.
    ///   - skippedZxidCount: the least number of zxids to skip.
    ///   - onProgress: called many times a second.
    package init(
        snapshot: String, to path: String, logDirectory: String? = nil,
        skippedZxidCount: UInt64 = 0, onProgress: @escaping (Progress) -> Void
    ) {
        self.snapshot = FilePath(snapshot).followingLink()
        directory = NewDirectory(path, logDirectory: logDirectory)
        self.skippedZxidCount = skippedZxidCount
        self.onProgress = onProgress
    }

    // MARK: Steps

    /// Checks that the directory is empty, and verifies the whole snapshot. Changes nothing.
    package func check() throws(EngineError) -> Source {
        try directory.refuseContents()
        return try Self.verify(snapshot.string) { done, total in
            onProgress(Progress(step: .verifying, done: done, total: total))
        }
    }

    /// Verifies a whole snapshot.
    ///
    /// - Parameter onProgress: called many times a second with the bytes read and the file's size.
    package static func verify(
        _ path: String, onProgress: @escaping (_ done: UInt64, _ total: UInt64) -> Void
    ) throws(EngineError) -> Source {
        let snapshot = FilePath(path).followingLink()
        do throws(SnapshotError) {
            let reader = try SnapshotReader(snapshot, fileSystem: RealFileSystem())
            guard reader.header.stateMachineVersion <= UInt32(CommandVersion.newest) else {
                throw SnapshotError(
                    .newerVersion(reader.header.stateMachineVersion), snapshot, field: "command version")
            }
            var done: UInt64 = 0
            try reader.verify { byteCount in
                done += UInt64(byteCount)
                onProgress(done, reader.fileByteCount)
                return true
            }
            return Source(
                slot: reader.header.slot, zxid: reader.header.zxid, time: reader.header.time,
                cluster: reader.header.cluster, byteCount: reader.fileByteCount,
                znodeCount: reader.footer.rowCount(SnapshotSection(rawValue: 1)), checksum: reader.checksum)
        } catch {
            throw EngineError(snapshot: error)
        }
    }

    /// Creates the directory from the snapshot that `check` verified. Durable on return.
    package func run(_ source: Source) throws(EngineError) -> RestoredBase {
        try directory.make { store throws(EngineError) in
            try load(source, into: store)
            return try resetForNewCluster(store)
        }
    }

    /// Creates the directory from a closed store, which it takes over, instead of from the snapshot. The result is the
    /// same as with a snapshot of that store. Durable on return.
    package func run(movingStoreIn source: FilePath) throws(EngineError) -> RestoredBase {
        try directory.make { store throws(EngineError) in
            do throws(StoreError) { try ZnodeStore.move(from: source, to: store) } catch {
                throw EngineError(store: error)
            }
            return try resetForNewCluster(store)
        }
    }

    private func load(_ source: Source, into storePath: FilePath) throws(EngineError) {
        do {
            let reader = try SnapshotReader(snapshot, fileSystem: fileSystem)
            guard reader.checksum == source.checksum else {
                throw EngineError(
                    .directoryNotUsable,
                    "\(snapshot) changed during the restore; restore from a copy that is not being written")
            }
            var done: UInt64 = 0
            try ZnodeStore.restore(in: storePath, from: reader) { byteCount in
                done += UInt64(byteCount)
                onProgress(Progress(step: .loading, done: done, total: reader.footer.rowByteCount))
                return true
            }
        } catch let error as SnapshotError {
            throw EngineError(snapshot: error)
        } catch let error as StoreError {
            throw EngineError(store: error)
        } catch let error as EngineError {
            throw error
        } catch {
            throw EngineError(.directoryNotUsable, "\(error)")
        }
    }

    private func resetForNewCluster(_ storePath: FilePath) throws(EngineError) -> RestoredBase {
        do {
            let store = try ZnodeStore.open(storePath)
            var life = RestoredStateReset(store: store, tree: try ZnodeTree.open(store))
            return try life.begin(skippingZxids: skippedZxidCount) { done, total in
                onProgress(Progress(step: .endingSessions, done: UInt64(done), total: UInt64(total)))
            }
        } catch let error as StoreError {
            throw EngineError(store: error)
        } catch let error as EngineError {
            throw error
        } catch {
            throw EngineError(.damaged, "\(snapshot): \(error)")
        }
    }
}
