import ArgumentParser
import ConfigurationParser
import Glibc
import Logging
import ServerLog
import ZooKeeperServer

/// Options for the configuration and the storage directories.
struct StorageOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Read settings from this ZooKeeper configuration file.", valueName: "zoo.cfg"))
    var config: String?

    @Option(
        name: .customShort("D"),
        help: ArgumentHelp(
            "Set a ZooKeeper system property, for example -Djute.maxbuffer=4194303. Properties are also read from "
                + "SERVER_JVMFLAGS and JVMFLAGS. The configuration file overrides them.", valueName: "name=value"))
    var properties: [String] = []

    @Option(
        help: ArgumentHelp(
            "The data directory (dataDir). Without a configuration file, it is created if it is missing.",
            valueName: "path"))
    var dataDir: String?

    @Option(
        help: ArgumentHelp(
            """
            Store the transaction log here (dataLogDir), for example on a dedicated disk. (default: the data \
            directory)
            """,
            valueName: "path"))
    var logDir: String?

    @Option(
        help: ArgumentHelp(
            "Archive transaction log segments here for point-in-time recovery. (default: no archiving)",
            valueName: "path"))
    var archiveDir: String?

    @Option(
        help: ArgumentHelp(
            "The maximum size of the store after a compaction. (default: 1024)",
            valueName: "GiB"))
    var storeGigabytes: Int?

    var systemProperties: [SystemProperty] {
        SystemProperty.all(options: properties) { getenv($0).map { String(cString: $0) } }
    }
}

/// Options for serving clients. An omitted option falls back to the configuration file, then to the default in its help
/// text.
struct ClientOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The client address. (default: 127.0.0.1, or all addresses in a cluster that spans machines)",
            valueName: "address"))
    var clientAddress: String?

    @Option(help: ArgumentHelp("The client port; 0 picks a free port. (default: 2181)", valueName: "port"))
    var clientPort: Int?

    @Option(
        help: ArgumentHelp(
            """
            The length of a tick (tickTime). Session timeouts range from 2 to 20 ticks by default. (default: \
            3000)
            """, valueName: "ms"))
    var tickTime: Int?

    @Option(help: ArgumentHelp("The minimum session timeout. (default: 2 ticks)", valueName: "ms"))
    var minSessionTimeout: Int?

    @Option(help: ArgumentHelp("The maximum session timeout. (default: 20 ticks)", valueName: "ms"))
    var maxSessionTimeout: Int?

    @Option(
        help: ArgumentHelp(
            "The maximum number of connections per client address (maxClientCnxns); 0 for no limit. (default: 60)",
            valueName: "count"))
    var maxClientConnections: Int?

    @Option(
        help: ArgumentHelp(
            "The maximum size of a request (jute.maxbuffer). (default: 1048575)", valueName: "bytes"))
    var maxFrameBytes: Int?

    @Option(
        help: ArgumentHelp(
            "The four-letter words to enable, separated by commas; * for all. (default: ruok,srvr,stat,mntr,envi,"
                + "isro,conf)", valueName: "words"))
    var fourLetterWords: String?

    @Option(
        help: ArgumentHelp(
            "The HTTP port for the status page (/), /livez, /readyz, /metrics and /commands. It listens on "
                + "loopback by default. (default: 8080 with a configuration file, otherwise disabled)",
            valueName: "port"))
    var adminPort: Int?

    @Flag(
        help: ArgumentHelp(
            "Answer /livez, /readyz and /commands/ruok of the admin port on all addresses. The other pages stay on "
                + "loopback. Has no effect if admin.serverAddress is set. The container passes this option."))
    var remoteProbes = false
}

/// Options for cluster membership.
struct ClusterOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "This server's ID. (default: read from the file myid in the data directory)", valueName: "N"
        ))
    var replica: Int?

    @Option(
        name: .customLong("server"),
        help: ArgumentHelp(
            "A server of the cluster and its peer port. Repeat the option for every server, including this one. "
                + "Overrides all server.N lines.",
            valueName: "N=host:port[:observer]"))
    var servers: [String] = []

    @Option(
        help: ArgumentHelp(
            """
            A file with the secret that all servers share: at least 16 bytes, with mode 0600. Required unless \
            all servers are on loopback or use TLS (sslQuorum).
            """,
            valueName: "path"))
    var peerSecretFile: String?

    @Flag(
        help: ArgumentHelp(
            "Begin an empty tree if the data directory is empty or missing, even with db.autocreate=false. A cluster "
                + "bootstraps as soon as a majority of the servers is running, instead of waiting for all. Use it "
                + "only on the first start, on one server, and only if this cluster has never existed before. With a "
                + "single configured server, it creates a cluster of one that can grow later."))
    var initialize = false

    @Flag(help: "With an empty data directory, wait to join an existing cluster, and never bootstrap one.")
    var join = false

    func validate() throws {
        if join, initialize { throw ValidationError("--join contradicts --initialize; remove one of them") }
    }
}

/// Options for the server log on standard error.
struct MessageOptions: ParsableArguments {
    @Option(
        help: "The log level: trace, debug, info, notice, warning, error or critical.",
        transform: { text in
            guard let level = Logger.Level(rawValue: text) else { throw ValidationError("unknown log level \(text)") }
            return level
        })
    var logLevel = Logger.Level.info

    @Option(help: "The log format: text, or json with one object per line.")
    var logFormat = LogOutput.Format.text
}

extension LogOutput.Format: ExpressibleByArgument {}
