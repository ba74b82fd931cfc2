import PosixIO
import SystemPackage

/// The file `second-tree`, which marks a standalone directory that was started in place of a cluster member's.
///
/// Without it, a supervisor's restart would serve that tree again. Only its presence counts; it holds one line for the operator.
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
