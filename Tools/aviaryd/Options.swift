import ArgumentParser
import Glibc
import Logging
import ZooKeeperServer

/// Where the data lies and what is served.
struct PlaceOptions: ParsableArguments {
    @Option(help: ArgumentHelp("A configuration file in ZooKeeper's format.", valueName: "zoo.cfg"))
    var config: String?

    @Option(
        name: .customShort("D"),
        help: ArgumentHelp(
            "A system property, as ZooKeeper takes it: -Djute.maxbuffer=4194303. Also read from the variables "
                + "SERVER_JVMFLAGS and JVMFLAGS. The file wins.", valueName: "name=value"))
    var properties: [String] = []

    @Option(
        help: ArgumentHelp(
            "The directory of the data; made if it is missing. Its parent must exist or be creatable.",
            valueName: "path"))
    var dataDir: String?

    @Option(
        help: ArgumentHelp(
            "The directory of the log, for a disk of its own. By default it lies in the data directory.",
            valueName: "path"))
    var logDir: String?

    @Option(
        help: ArgumentHelp(
            "A directory where the log is kept for ever, so that aviaryctl can go back to any moment. By default what the "
                + "server has no use for goes away.",
            valueName: "path"))
    var archiveDir: String?

    @Option(
        help: ArgumentHelp(
            "GiB that the store can grow to: address space, not memory, and halved until it fits. (default: 1024)",
            valueName: "GiB"))
    var storeGigabytes: Int?

    /// In the order in which zkServer.sh gives them to Java.
    var systemProperties: [SystemProperty] {
        let variables = ["SERVER_JVMFLAGS", "JVMFLAGS"].flatMap { name in
            getenv(name).map { SystemProperty.all(in: String(cString: $0), source: name) } ?? []
        }
        return variables + properties.map { SystemProperty($0, source: "-D") }
    }
}

/// How clients are served. What is left out is taken from the configuration file, or is the default named here.
struct ClientOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The address to listen on. (default: 127.0.0.1)", valueName: "address"))
    var clientAddress: String?

    @Option(help: ArgumentHelp("The port to listen on; 0 takes a free one. (default: 2181)", valueName: "port"))
    var clientPort: Int?

    @Option(
        help: ArgumentHelp(
            "Milliseconds of a tick: sessions time out after 2 to 20 ticks. (default: 3000)", valueName: "ms"))
    var tickTime: Int?

    @Option(help: ArgumentHelp("The shortest session timeout granted. (default: 2 ticks)", valueName: "ms"))
    var minSessionTimeout: Int?

    @Option(help: ArgumentHelp("The longest session timeout granted. (default: 20 ticks)", valueName: "ms"))
    var maxSessionTimeout: Int?

    @Option(
        help: ArgumentHelp("Connections of one client address; 0 for no limit. (default: 60)", valueName: "count"))
    var maxClientConnections: Int?

    @Option(
        help: ArgumentHelp(
            "Bytes of one request, as jute.maxbuffer. (default: 1048575)", valueName: "bytes"))
    var maxFrameBytes: Int?

    @Option(
        help: ArgumentHelp(
            "Four-letter words that are answered, separated by commas; * for all. (default: ruok,srvr,stat,mntr,envi,"
                + "isro,conf)", valueName: "words"))
    var fourLetterWords: String?

    @Option(
        help: ArgumentHelp(
            "A port of this machine for browsers, probes and monitoring: an overview at /, /livez, /readyz, /metrics, "
                + "/commands. (default: 8080 with a configuration file, as ZooKeeper has it, else none)",
            valueName: "port"))
    var adminPort: Int?

    @Flag(
        help: ArgumentHelp(
            "Answer /livez, /readyz and /commands/ruok of the admin port on all addresses. The other pages stay on "
                + "loopback. Has no effect if admin.serverAddress is set. The container passes this option."))
    var remoteProbes = false
}

/// The cluster that the server is a member of.
struct ClusterOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Which of the servers this one is. (default: what the file myid in the data directory says)", valueName: "N"
        ))
    var replica: Int?

    @Option(
        name: .customLong("server"),
        help: ArgumentHelp(
            "A server of the cluster and the port that its peers reach it by; give it for each, this one among them. "
                + "Takes the place of all server.N lines.",
            valueName: "N=host:port[:observer]"))
    var servers: [String] = []

    @Option(
        help: ArgumentHelp(
            "A file of mode 0600 with 16 bytes or more that all servers share, needed unless all are on loopback.",
            valueName: "path"))
    var peerSecretFile: String?

    @Flag(
        help: ArgumentHelp(
            "First start only, and on one server only: found the cluster as soon as more than half of the servers are "
                + "there, instead of all. Whoever gives it vouches that there was no such cluster before. With a single "
                + "server named, it makes a cluster of one, to which others can be added."))
    var initialize = false
}

/// What is said on standard error, and how.
struct MessageOptions: ParsableArguments {
    @Option(
        help: "trace, debug, info, notice, warning, error or critical.",
        transform: { text in
            guard let level = Logger.Level(rawValue: text) else { throw ValidationError("there is no level \(text)") }
            return level
        })
    var logLevel = Logger.Level.info

    @Option(help: "text for people, json for machines: one object a line.")
    var logFormat = LogOutput.Format.text
}

extension LogOutput.Format: ExpressibleByArgument {}
