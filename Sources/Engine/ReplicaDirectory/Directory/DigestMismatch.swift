package import PosixIO
internal import SystemPackage

/// A record that this replica's tree differs from those of the others, so that a restart does not serve it.
///
/// Each case is a file of that name in the store's directory. Only its presence counts; it holds one line for the operator.
package enum DigestMismatch: String, CaseIterable {
    /// A quorum agrees on another tree. The replica replaces its store with a peer's snapshot.
    case outvoted
    /// No quorum agrees on any tree. The replica does not start until an operator has decided.
    case disputed
    /// Another voter has a different tree, and some voters have not reported. The replica starts, but serves only after a
    /// quorum has confirmed its tree.
    case undecided

    func path(in directory: DataDirectory) -> FilePath { directory.storePath.appending(rawValue) }

    package func isRecorded(in directory: DataDirectory) -> Bool {
        (try? directory.fileSystem.exists(path(in: directory))) == true
    }

    /// Writes the marker file for this mismatch, with `reason` as its content. The file is durable on return.
    package func record(_ reason: String, in directory: DataDirectory) throws(FileError) {
        let bytes = Array("\(reason)\n".utf8)
        try unsafe directory.fileSystem.replaceFile(path(in: directory), with: bytes.span.bytes)
    }

    /// Deletes the marker files of digest mismatches. Called after the store was replaced.
    package static func forget(in directory: DataDirectory) throws(FileError) {
        for mismatch in allCases { try mismatch.forget(in: directory) }
    }

    package func forget(in directory: DataDirectory) throws(FileError) {
        guard isRecorded(in: directory) else { return }
        try directory.fileSystem.remove(path(in: directory))
        try directory.fileSystem.syncDirectory(directory.storePath)
    }

    package static func refuseDisputed(_ directory: DataDirectory) throws(EngineError) {
        guard disputed.isRecorded(in: directory) else { return }
        throw EngineError(
            .damaged,
            "\(directory.path): the trees of the replicas differ, and no quorum agrees on one; \(remedy(directory))")
    }

    package static func remedy(_ directory: DataDirectory) -> String {
        "check each server with aviaryctl verify, then either rebuild its store from its snapshot and log with aviaryctl "
            + "rebuild, or delete \(disputed.path(in: directory)) to keep its tree"
    }
}
