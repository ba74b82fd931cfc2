internal import CoreTypes
internal import PosixIO
package import ReplicaDirectory
internal import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Rebuilds the store of a stopped server, and brings it up to date. If the disk has no room for that, the old store stays.
package struct OfflineRebuild {
    private let path: String
    private let logDirectory: String?
    /// The files in the store's directory before the rebuild. The small ones record that the store is corrupt or disputed.
    private let files: [(name: String, bytes: [UInt8]?)]
    private let rebuilt: (report: RebuildReport, notices: [String])
    private let replay = RebuildReplay()

    /// Complete after `finish`.
    package var report: RepairReport { replay.report(after: rebuilt.report, notices: rebuilt.notices) }

    /// Replaces the store with one that is as old as its snapshot.
    package init(_ path: String, logDirectory: String?) throws(EngineError) {
        (self.path, self.logDirectory) = (path, logDirectory)
        let (folder, fileSystem) = (FilePath(path).appending(entry: .store), RealFileSystem())
        files = ((try? fileSystem.list(folder)) ?? []).map {
            (
                $0,
                $0.hasPrefix(StoreDirectory.prefix)
                    ? nil : try? fileSystem.readFile(folder.appending($0), byteCountMax: 65_536)
            )
        }
        rebuilt = try DirectoryRecovery.rebuild(path, logDirectory: logDirectory)
    }

    /// Applies the log, and compacts the store. Each step is a durable checkpoint, as on a server.
    ///
    /// - Returns: the size of the store, or the reason why the next start has to finish this work.
    /// - Throws: `.diskFull` after the rebuild was undone.
    package func finish() throws(EngineError) -> Result<Int, EngineError> {
        let directory = try StoppedDirectory(path, logDirectory: logDirectory)
        let store: ZnodeStore
        do throws(EngineError) { store = try replay.run(in: directory) } catch {
            guard error.kind == .diskFull, try undo(in: directory.directory.storePath) else {
                return .failure(error)
            }
            let text = "the rebuild was undone, because a second store does not fit: \(error)"
            throw EngineError(.diskFull, ([text] + rebuilt.notices).joined(separator: "; "))
        }
        defer { withExtendedLifetime(directory) {} }
        do throws(StoreError) {
            while true { if let report = try store.perform(.compact).compaction { return .success(report.byteCount) } }
        } catch {
            if error.provesCorruption { throw EngineError(store: error) }
            return .failure(EngineError(store: error))
        }
    }

    /// The old store returns only after the records about it. A crash before that leaves no store, which a start rebuilds.
    ///
    /// - Returns: false if there was no old store.
    private func undo(in folder: FilePath) throws(EngineError) -> Bool {
        let fileSystem = RealFileSystem()
        let added = ((try? fileSystem.list(folder)) ?? []).filter { name in !files.contains { $0.name == name } }
        guard let aside = added.first(where: StoreDirectory.isSetAside) else { return false }
        do {
            try StoreDirectory(folder).reinstate(aside) {
                for case (let name, let bytes?) in files
                where (try? fileSystem.readFile(folder.appending(name), byteCountMax: bytes.count)) != bytes {
                    try unsafe fileSystem.replaceFile(folder.appending(name), with: bytes.span.bytes)
                }
            }
        } catch {
            throw EngineError(
                .diskFull,
                "a second store does not fit, and the rebuild could not be undone: \(error); free some space and repeat the "
                    + "command; the old store is \(folder.appending(aside))")
        }
        return true
    }
}
