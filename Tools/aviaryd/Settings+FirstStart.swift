import ConfigurationParser
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage
import ZooKeeperServer

/// Decides what a missing or empty data directory may do. Either can be a volume that is not mounted.
extension Settings {
    /// See `ClusterSettings.foundsAlone`.
    var foundsAlone: Bool { firstStart.autocreates && !firstStart.hasOtherVoters }

    /// Call it after `readCluster`.
    mutating func readFirstStart(_ place: StorageOptions, _ options: ClusterOptions, _ file: ConfigurationFile?) {
        let record = place.config.flatMap(clusterRecord)
        firstStart.autocreates = file?.createsTree ?? true
        firstStart.isInitializing = options.initialize
        firstStart.clusterRecord = record?.exists == true ? record?.path : nil
        let foundsAlone = foundsAlone
        cluster?.foundsAlone = foundsAlone
        cluster?.record = record
    }

    /// Returns nil if the record would be lost together with the data directory.
    private func clusterRecord(beside configuration: String) -> ClusterRecord? {
        let file = FilePath(".").pushing(FilePath(configuration))
        guard let name = file.lastComponent, let folder = Self.resolved(file.removingLastComponent().string) else {
            return nil
        }
        if let data = Self.resolved(dataDirectory), folder.starts(with: data) { return nil }
        return ClusterRecord(beside: folder.appending(name))
    }

    /// The absolute path without symbolic links; nil if it does not exist.
    private static func resolved(_ path: String) -> FilePath? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return FilePath(String(cString: resolved))
    }

    /// Throws if a directory is missing, and the operator has not asked to create it.
    ///
    /// A missing log directory is created by default, because a data directory with a tree refuses an empty one.
    func requireDirectories(_ place: StorageOptions, _ file: ConfigurationFile?) throws(StartFailure) {
        func isMissing(_ path: String) -> Bool { access(path, F_OK) != 0 && errno == ENOENT }
        if let creates = file?.createsDirectories {
            guard !creates, let missing = [dataDirectory, server.logDirectory].first(where: isMissing) else { return }
            throw StartFailure(
                .directory, "\(missing) does not exist, and datadir.autocreate is false: create it, or correct the path"
            )
        }
        guard place.config != nil, !firstStart.isInitializing, isMissing(dataDirectory) else { return }
        throw StartFailure(
            .directory,
            "the data directory \(dataDirectory) does not exist; mount its volume or correct the path; for a new server, create "
                + "the directory, or set datadir.autocreate=true")
    }

    /// The plan of the first start; nil if the data directory has a tree. Creates nothing.
    var firstStartPlan: RecoveryPlan? {
        let surveyor = FirstStartSurveyor(
            FilePath(dataDirectory), logDirectory: engine.logDirectory.map { FilePath($0) },
            fileSystem: RealFileSystem())
        return surveyor.survey().map { RecoveryPlan($0, terms: firstStart) }
    }

    /// Whether the server must get its tree from an existing cluster. Throws if the first start is refused.
    func mustJoin() throws(StartFailure) -> Bool {
        guard let plan = firstStartPlan else { return false }
        if let refusal = plan.refusal { throw StartFailure(refusal.error) }
        return !plan.mayBeginTree
    }
}
