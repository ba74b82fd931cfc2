import CoreTypes
import PosixIO
import ReplicaEngine

/// Lets a cluster gain servers only if this server could not found it again with an empty data directory.
struct GrowthGuard: Sendable {
    private let record: ClusterRecord?
    private let reread: LiveSettings.Source?

    /// Returns nil if the configuration already prevents that.
    init?(_ settings: ClusterSettings, reread: LiveSettings.Source?) {
        guard settings.foundsAlone else { return nil }
        record = settings.record
        self.reread = reread
    }

    /// Records the cluster before it grows to `servers`. Blocks on file I/O.
    ///
    /// - Returns: why the cluster must not grow; nil if it may.
    func refusal(toGrow cluster: ClusterID, to servers: ServerList, isDryRun: Bool) -> String? {
        var cause = "it has no configuration file outside its data directory"
        if let record {
            guard !record.exists else { return nil }
            do throws(FileError) {
                if isDryRun { try record.checkWritable() } else { try record.write(servers, of: cluster) }
                return nil
            } catch {
                cause = "it cannot write \(record.path): \(error.errno)"
            }
        }
        // The next start reads the file as it is now, so the operator's edit needs no restart.
        if (try? reread?())?.foundsAlone == false { return nil }
        return
            "after the loss of its data directory, this server would begin a second, empty tree: its configuration lists no "
            + "other voter, and \(cause); add db.autocreate=false or the server.N lines of all voters to its configuration "
            + "file, or restart it with a --server option for each voter; then repeat the command"
    }
}
