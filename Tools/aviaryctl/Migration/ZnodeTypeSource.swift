import Aviary
import AviaryClient
import DirectoryTools
import Glibc
import SystemPackage
import ToolOutput
import ZooKeeperMigration

/// Where a live import learns which znodes are containers or have a TTL: the value of `--types-from`.
struct ZnodeTypeSource {
    private let source: String
    private let logSource: String?
    private let scratch: String
    private var admin: (server: ZooKeeperAdminServer, authorization: String)?

    /// Validates the source as far as possible before the import starts, so that a mistake does not surface only at the
    /// cutover. A missing file causes only a warning, because the operator may create the snapshot later.
    init(_ source: String, logSource: String?, scratch: String, credentials: [(scheme: String, secret: String)]) throws
    {
        self.source = source
        self.logSource = logSource
        self.scratch = scratch
        guard source.contains("://") else {
            if access(source, R_OK) != 0 {
                printError("warning: \(source) is not readable yet; it is needed at the cutover")
            }
            return
        }
        let server = try ZooKeeperAdminServer(url: source)
        guard let login = credentials.first(where: { $0.scheme == "digest" }) else {
            throw AviaryError(
                .badArguments,
                "--types-from: ZooKeeper's admin server needs a login; add --auth-file with a digest line")
        }
        try server.checkReachable()
        admin = (server, "digest \(login.secret)")
    }

    /// Gives the copy's containers and TTL znodes their types. A failure aborts the import and discards all copied znodes, so
    /// an operator at a terminal is first offered a retry.
    func restoreTypes(in mirror: MirroredTree, isLossy: Bool) throws -> ZnodeTypes.Report {
        while true {
            do {
                return try mirror.restore(read(), isLossy: isLossy)
            } catch {
                guard isatty(STDIN_FILENO) == 1 else { throw error }
                tcflush(STDIN_FILENO, TCIFLUSH)
                printError("aviaryctl: \(error)\npress return to read the znode types again, or Ctrl-D to give up")
                guard readLine() != nil else { throw error }
            }
        }
    }

    private func read() throws -> ZnodeTypes {
        printError("reading the znode types from \(source)")
        guard let admin else {
            return try ZnodeTypes(source: source, logSource: logSource, scratch: scratch) { printError($0) }
        }
        let directory = try ScratchDirectory(FilePath(scratch).appending("aviaryctl-import"))
        defer { extendLifetime(directory) }
        let file = directory.path.appending("downloaded-snapshot")
        try admin.server.downloadSnapshot(to: file, authorization: admin.authorization)
        return try ZnodeTypes(source: file.string, logSource: nil, scratch: scratch) { printError($0) }
    }
}
