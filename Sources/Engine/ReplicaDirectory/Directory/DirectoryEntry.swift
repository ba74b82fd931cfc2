package import SystemPackage

/// The entries of a data directory that have fixed names.
///
/// The folder `store` also holds the small records that concern the store, and that are replaced with it.
package enum DirectoryEntry: String, CaseIterable, Sendable {
    case lock = "LOCK"
    /// The socket of a running server.
    case control
    /// The server ID, which the operator writes.
    case myid
    /// The operator's permission for one first start to begin an empty tree, as in ZooKeeper.
    case initialize
    case identity
    /// An archive also has this file, which identifies its source without making it look like a data directory.
    case identityCopy = "identity.copy"
    case startCount = "life"
    case log
    /// How far the log has been synced.
    case durablePosition = "durable-position"
    case store
    case snapshots
    case journal
    case peers
    case suspects
    case addresses
    /// See `RetentionRecord`.
    case retention
    /// See `DeletionBursts`.
    case deletions
    /// See `DirectoryMarker`.
    case outdated
    /// See `DirectoryMarker`.
    case secondTree = "second-tree"
    /// Marks an incomplete store as a copy of a running ZooKeeper.
    case following
    /// Identifies the directory to `aviaryctl migrate`.
    case migration
    /// The directory that a lossy repair builds.
    case repaired

    /// What a restore or an import does with a target directory that has an entry.
    enum OnRestore {
        case ignore
        /// An interrupted run leaves it. In any other directory it is data.
        case replaceIfUnfinished
        case refuse
    }

    var onRestore: OnRestore {
        switch self {
        case .lock, .myid, .initialize, .identityCopy, .migration, .retention: .ignore
        case .identity, .store, .following: .replaceIfUnfinished
        case .control, .startCount, .log, .durablePosition, .snapshots, .journal, .peers, .suspects, .addresses,
            .deletions, .outdated, .secondTree, .repaired:
            .refuse
        }
    }

    /// Whether it belongs to one incarnation, so that a repair that recreates the directory moves it aside. The identity and the log
    /// have steps of their own. A marker stays, because only an operator may dismiss it.
    var isReplacedByRepair: Bool {
        switch self {
        case .startCount, .durablePosition, .store, .snapshots, .journal, .peers, .suspects, .addresses, .deletions:
            true
        case .lock, .control, .myid, .initialize, .identity, .identityCopy, .log, .outdated, .secondTree, .following,
            .migration, .repaired, .retention:
            false
        }
    }

    /// Whether a tool that runs as root gives it to the directory's owner.
    var belongsToServer: Bool { self != .myid }

    /// Whether every process that locks the directory creates it, as an empty folder.
    var isCreatedByLocking: Bool { [.log, .store, .snapshots].contains(self) }

    /// The beginnings of the other names: the log's files, and the folders that a repair sets aside. The log's directory has them too.
    static let prefixes = ["log-0", "spare-0", "cut-0", "durable-position.", "damaged", "replaced-"]
}

extension FilePath {
    package func appending(entry: DirectoryEntry) -> FilePath { appending(entry.rawValue) }
}
