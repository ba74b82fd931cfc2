import PosixIO
import SystemPackage

/// The marker file `second-tree`, which keeps a server from starting on a data directory that was created by mistake.
///
/// The file is written when a server has started alone on an empty directory, and then learns that it is a member of an
/// existing cluster. Its directory holds a second tree, independent of the cluster's. The server exits, but without the
/// file it would serve that tree again when a supervisor restarts it. Only the file's presence counts; it holds one
/// line of explanation for the operator.
struct SecondTreeRecord {
    private let path: FilePath

    init(in directory: FilePath) { path = directory.appending("second-tree") }

    func write(_ reason: String) throws(StartFailure) {
        let bytes = Array("\(reason)\n".utf8)
        do throws(FileError) {
            try RealFileSystem().replaceFile(path, with: bytes.span.bytes)
        } catch {
            throw StartFailure(
                .configuration,
                """
                \(reason); do not restart the server before that, because the file second-tree could not be \
                written: \(error)
                """)
        }
    }

    func refuseIfPresent() throws(StartFailure) {
        guard (try? RealFileSystem().exists(path)) == true else { return }
        throw StartFailure(
            .configuration,
            "\(path): a cluster knows this server as a member, and it would serve a second tree; list all servers of that "
                + "cluster in the configuration and move this data directory aside, or delete the file to keep this tree"
        )
    }
}
