package import PosixIO
package import SystemPackage

/// A file that carries a finding of a running server to its next start, when the peers that caused it may be down.
///
/// Only the file's presence counts. It holds one line for the operator.
package enum DirectoryMarker: String, CaseIterable, Sendable {
    /// The server has started alone on an empty directory, and then learned that it is a member of an existing cluster.
    case secondTree
    /// No quorum agrees on any tree. The replica does not start until an operator has decided.
    case disputed
    /// A peer has seen this server sync more than the directory holds.
    case outdated
    /// A quorum agrees on another tree. The replica replaces its store with a peer's snapshot.
    case outvoted
    /// Another voter has a different tree, and some voters have not reported. The replica starts, but serves only after a
    /// quorum has confirmed its tree.
    case undecided

    /// Those that a peer's snapshot ends.
    package static let ofStore: [DirectoryMarker] = [.outvoted, .disputed, .undecided]

    func path(in directory: FilePath) -> FilePath {
        switch self {
        case .secondTree: directory.appending(entry: .secondTree)
        case .outdated: directory.appending(entry: .outdated)
        case .outvoted, .disputed, .undecided: directory.appending(entry: .store).appending(rawValue)
        }
    }

    package func isRecorded(in directory: FilePath, _ fileSystem: any FileSystem) -> Bool {
        (try? fileSystem.exists(path(in: directory))) == true
    }

    package func isRecorded(in directory: DataDirectory) -> Bool {
        isRecorded(in: directory.path, directory.fileSystem)
    }

    /// Durable on return.
    package func record(_ reason: String, in directory: FilePath, _ fileSystem: any FileSystem) throws(FileError) {
        let bytes = Array("\(reason)\n".utf8)
        try unsafe fileSystem.replaceFile(path(in: directory), with: bytes.span.bytes)
    }

    /// Durable on return.
    package func forget(in directory: DataDirectory) throws(FileError) {
        guard isRecorded(in: directory) else { return }
        let path = path(in: directory.path)
        try directory.fileSystem.remove(path)
        try directory.fileSystem.syncDirectory(path.removingLastComponent())
    }

    /// Nil if the server starts.
    package func refusal(in directory: FilePath) -> EngineError? {
        let remedy = remedy(in: directory)
        return switch self {
        case .secondTree:
            EngineError(
                .misconfigured,
                "\(path(in: directory)): a cluster knows this server as a member, and it would serve a second tree; \(remedy)"
            )
        case .disputed:
            EngineError(
                .damaged, "\(directory): the trees of the replicas differ, and no quorum agrees on one; \(remedy)")
        case .outdated: EngineError(.damaged, "\(directory): the data directory is an old copy; \(remedy)")
        case .outvoted, .undecided: nil
        }
    }

    package func remedy(in directory: FilePath) -> String {
        switch self {
        case .secondTree:
            "list all servers of that cluster in the configuration and move this data directory aside, or delete the file to "
                + "keep this tree"
        case .disputed:
            "check each server with aviaryctl verify, then either rebuild its store from its snapshot and log with aviaryctl "
                + "rebuild, or delete \(path(in: directory)) to keep its tree"
        case .outdated:
            "its vote could lose acknowledged writes; if a quorum of other voters runs, start this server with an empty data "
                + "directory; if not, keep all directories and see aviaryctl recover-quorum; to roll back the whole cluster, "
                + "stop all servers, restore each, and delete \(path(in: directory)) and every server's file "
                + DirectoryEntry.peers.rawValue
        case .outvoted: "a quorum has another tree, so the server replaces its store with a peer's snapshot"
        case .undecided: "a peer has another tree, so the server serves only after a quorum has confirmed its own"
        }
    }
}
