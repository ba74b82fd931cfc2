import ArgumentParser
import CoreTypes
import Glibc
import Logging
import PosixIO
import UnixSignals
import ZooKeeperServer

/// The server: one durable replica that ZooKeeper's clients use.
@main
struct Aviaryd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "aviaryd",
        abstract: "Serves ZooKeeper's clients from a durable tree of znodes.",
        discussion: """
            Give it a directory of its own, or a zoo.cfg as ZooKeeper has it:

              aviaryd --data-dir /var/lib/aviary
              aviaryd --config /etc/zookeeper/conf/zoo.cfg

            Then connect with any ZooKeeper client to 127.0.0.1:2181, or ask for statistics: echo srvr | nc 127.0.0.1 2181

            A write is acknowledged when it is on disk. By default only this machine is served; name an address with \
            --client-address (0.0.0.0 or :: for all) to serve others. Options on the command line win over the file. \
            For TLS see aviaryctl certificates --help.

            SIGTERM and Ctrl-C stop it cleanly: outstanding requests are answered, a checkpoint is made, and the next \
            start replays nothing. It may be killed at any time without losing an acknowledged write. SIGHUP is ignored.

            Exit status: 0 stopped as asked; 64 wrong command line; 65 the directory is damaged or from a newer version; \
            69 the address cannot be listened on; 73 the directory cannot be used; 74 the server stopped while serving, because its disk or store failed or the servers' trees differ; \
            78 wrong configuration.
            """,
        version: "aviaryd \(Release.version), protocol of ZooKeeper 3.9")

    static func main() async {
        // The parser takes what stands before an equals sign for the name of an option.
        let arguments = CommandLine.arguments.dropFirst().flatMap { argument in
            argument.hasPrefix("-D") && argument != "-D" ? ["-D", String(argument.dropFirst(2))] : [argument]
        }
        await main(arguments)
    }

    @OptionGroup(title: "Where") var place: PlaceOptions
    @OptionGroup(title: "Clients") var clients: ClientOptions
    @OptionGroup(title: "Cluster") var cluster: ClusterOptions
    @OptionGroup(title: "Log messages") var messages: MessageOptions

    @Flag(
        name: .customLong("unsafe-no-sync"),
        help: "Acknowledge writes before they are on disk. A crash loses them. For comparison only.")
    var isUnsafe = false

    func run() async throws {
        let output = LogOutput(format: messages.logFormat, level: messages.logLevel)
        LoggingSystem.bootstrap { _ in output }
        let logger = Logger(label: "aviaryd")
        // Hooks for certificate and log rotation send SIGHUP. Nothing needs it: the server watches those files itself.
        signal(SIGHUP, SIG_IGN)
        // Many systems begin with 1024 and allow far more to who asks.
        DescriptorLimit.raise()
        do {
            var settings = try Settings(place: place, clients: clients, cluster: cluster, isUnsafe: isUnsafe)
            if let path = settings.server.security.auditPath {
                let audit = LogOutput(format: messages.logFormat, level: .info, file: try AuditFile(path))
                settings.protection.auditLogger = Logger(label: "audit") { _ in audit }
            }
            for warning in settings.warnings { logger.warning("\(warning)") }
            for warning in settings.protection.warnings { logger.warning("\(warning)") }
            if settings.isLocalByDefault {
                logger.info(
                    "only this machine is served; clientPortAddress=0.0.0.0, or --client-address, serves others")
            }
            try await runUntilSignal(ServerService(settings: settings, logger: logger))
        } catch let failure as StartFailure {
            failure.say()
            throw ExitCode(failure.status.rawValue)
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
