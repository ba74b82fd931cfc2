import ArgumentParser
import AviaryClient
import ConfigurationParser
import Glibc

/// What ZooKeeper's `zoo.cfg` does not say, or says from inside a container.
struct ZooKeeperOptions: ParsableArguments {
    @Option(
        name: .customShort("D"),
        help: ArgumentHelp(
            "One of ZooKeeper's system properties. They are also read from its running process, SERVER_JVMFLAGS and "
                + "JVMFLAGS.", valueName: "name=value"))
    var properties: [String] = []
    @Option(help: ArgumentHelp("ZooKeeper's dataDir, instead of the one in its zoo.cfg.", valueName: "path"))
    var zookeeperDir: String?
    @Option(
        help: ArgumentHelp(
            "ZooKeeper's dataLogDir. For an offline import, repeat it for each dataDir.", valueName: "path"))
    var zookeeperLogDir: [String] = []
    @Option(
        help: ArgumentHelp(
            "The local ZooKeeper's client address, instead of its addresses in zoo.cfg.", valueName: "host:port"))
    var zookeeperAddress: String?

    var address: ServerAddress? { zookeeperAddress.flatMap { try? ServerAddress.parse($0).first } }

    var systemProperties: [SystemProperty] {
        SystemProperty.all(options: properties) { getenv($0).map { String(cString: $0) } }
    }

    /// The same options, for another command.
    var arguments: [String] {
        var words = properties.flatMap { ["-D", $0] } + zookeeperLogDir.map { "--zookeeper-log-dir=\($0)" }
        if let zookeeperDir { words.append("--zookeeper-dir=\(zookeeperDir)") }
        if let zookeeperAddress { words.append("--zookeeper-address=\(zookeeperAddress)") }
        return words
    }

    func validate() throws {
        if zookeeperAddress != nil, address == nil { throw ValidationError("--zookeeper-address must be host:port") }
    }
}
