import ArgumentParser
import ConfigurationParser
import CoreTypes
import Glibc
import Logging
import PosixIO
import ServerLog
import UnixSignals
import ZooKeeperServer

/// The server program: one durable replica that serves ZooKeeper clients.
@main
struct Aviaryd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "aviaryd",
        abstract: "Run a ZooKeeper-compatible server, standalone or as a member of a cluster.",
        discussion: """
            Start it with a data directory or with a ZooKeeper configuration file:

              aviaryd --data-dir /var/lib/aviary
              aviaryd --config /etc/zookeeper/conf/zoo.cfg

            Then connect any ZooKeeper client to 127.0.0.1:2181, or check the server with: echo srvr | nc 127.0.0.1 2181

            A standalone server listens only on loopback by default. To accept remote clients, set --client-address \
            (0.0.0.0 or :: for all addresses). Command-line options override the configuration file. For TLS, see \
            aviaryctl certificates --help.

            Writes are synced to disk before they are acknowledged, so killing the server loses no acknowledged write. \
            SIGTERM or Ctrl-C shuts it down cleanly: it answers outstanding requests and writes a checkpoint, so the \
            next start needs no replay. SIGHUP is ignored.

            Exit status:
              0   stopped on request
              64  invalid command line
              65  the data is corrupt, or was written by a newer release
              69  cannot listen on the address
              73  cannot use the data directory
              74  the disk or the store failed, or the servers' trees differ
              78  invalid configuration
            """,
        version: "aviaryd \(Release.version), protocol of ZooKeeper 3.9")

    static func main() async { await main(SystemProperty.separate(in: CommandLine.arguments.dropFirst())) }

    @OptionGroup(title: "Configuration and storage") var place: StorageOptions
    @OptionGroup(title: "Clients") var clients: ClientOptions
    @OptionGroup(title: "Cluster") var cluster: ClusterOptions
    @OptionGroup(title: "Server log") var messages: MessageOptions

    @Flag(
        name: .customLong("unsafe-no-sync"),
        help: "Acknowledge writes before they are synced to disk. A crash can lose them. For benchmarks only.")
    var isUnsafe = false

    @Flag(help: "Run as root in another user's data directory. That user cannot open the new files.")
    var allowRoot = false

    @Flag(
        help: "Check the configuration and its files as the data directory's owner, print the main settings, and exit.")
    var check = false

    /// For `aviaryctl migrate`: with `--check`, also connect to the peers, on ports that are higher by this number.
    @Option(help: .private) var probePeers: Int?

    func run() async throws {
        let output = LogOutput(format: messages.logFormat, level: messages.logLevel)
        var audit = output
        defer { audit.flush() }
        LoggingSystem.bootstrap { _ in output }
        let logger = Logger(label: "aviaryd")
        // Ignore SIGHUP, which would otherwise terminate the server. Scripts that rotate certificates or logs often
        // send it, but the server detects changes to those files by itself.
        signal(SIGHUP, SIG_IGN)
        // Many systems set a soft limit of 1024 file descriptors and a far higher hard limit.
        DescriptorLimit.raise()
        do {
            var settings = try Settings(place: place, clients: clients, cluster: cluster, isUnsafe: isUnsafe)
            if check {
                if !allowRoot { try DirectoryOwner.assume(of: settings.dataDirectory) }
                settings = try Settings(place: place, clients: clients, cluster: cluster, isUnsafe: isUnsafe)
                return try await StartCheck(settings: settings, logger: logger).run(peerPortOffset: probePeers)
            }
            if !allowRoot { try DirectoryOwner.check(settings.dataDirectory) }
            audit = output.forAudit(file: try settings.server.security.auditPath.map(openAuditFile))
            settings.protection.auditLogger = Logger(label: "audit") { [audit] _ in audit }
            for warning in settings.warnings { logger.warning("\(warning)") }
            for warning in settings.protection.warnings { logger.warning("\(warning)") }
            if settings.isLocalByDefault {
                logger.info(
                    """
                    listening on loopback only; to accept remote clients, set clientPortAddress=0.0.0.0 or \
                    --client-address
                    """)
            }
            if try settings.mustJoin() { settings.cluster?.isJoining = true }
            try await runUntilSignal(
                ServerService(settings: settings, logger: logger, reread: reread(since: settings.valueHashes)))
        } catch let failure as StartFailure {
            output.write("aviaryd: \(failure.text)")
            throw ExitCode(failure.status.rawValue)
        }
    }

    private func openAuditFile(_ path: String) throws(StartFailure) -> AuditFile {
        do {
            return try AuditFile(path)
        } catch {
            throw StartFailure(.configuration, "\(path): cannot open aviary.auditFile for writing: \(error)")
        }
    }

    private func reread(since old: [String: Int]) -> LiveSettings.Source {
        { [place, clients, cluster, isUnsafe] in
            do throws(StartFailure) {
                let settings = try Settings(place: place, clients: clients, cluster: cluster, isUnsafe: isUnsafe)
                var live = LiveSettings(settings.server, secret: settings.cluster?.secret, warnings: settings.warnings)
                let new = settings.valueHashes
                live.changedKeys = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted()
                live.foundsAlone = settings.foundsAlone
                return live
            } catch {
                throw LiveSettings.Invalid(error.text)
            }
        }
    }

    /// Cancels the service at SIGTERM or SIGINT, and waits for it to stop.
    private func runUntilSignal(_ service: ServerService) async throws {
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        let serving = Task { try await service.run() }
        let stopping = Task {
            for await _ in signals { serving.cancel() }
        }
        defer { stopping.cancel() }
        try await serving.value
    }
}
