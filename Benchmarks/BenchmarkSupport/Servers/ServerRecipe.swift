import CoreTypes
import Glibc

/// Describes how to start a server, or where to find one that is already running.
package struct ServerRecipe: Sendable {
    package enum Program: Sendable, Equatable {
        /// Apache ZooKeeper from Debian's package, with either default or tuned settings.
        case zooKeeper(isTuned: Bool)
        /// The server of this project.
        case aviaryd(path: String, arguments: [String])
        /// etcd with either default or tuned settings. It uses gRPC instead of the ZooKeeper protocol.
        case etcd(path: String, isTuned: Bool = false)
        /// This tool's minimal baseline server.
        case floor
        /// An external server. This tool neither starts nor stops it, and cannot measure its resource use.
        case running([ServerAddress])
    }

    package var name: String
    package var program: Program
    package var replicaCount = 1
    /// The znode that contains all znodes of the run; see `Workspace`. Empty for a server that this tool starts.
    package var root = ""
    /// The size of the constant value that the baseline server returns.
    package var valueByteCount = 100
    /// Additional settings for every replica's `zoo.cfg`.
    package var settings: [(key: String, value: String)] = []
    /// Whether clients send a `sync` before each read.
    package var syncsBeforeReads = false
    /// The TLS version that clients use, or nil for plaintext.
    package var tls: TLSVersion?
    /// Arguments to `env` that precede the server command: environment variables, and a program that execs the server.
    package var wrapper: [String] = []
    /// The number of znodes for this server, or nil to use the run's default.
    package var keyCount: Int?
    /// ZooKeeper's class path, or nil to use Debian's package.
    package var classPath: String?
    /// ZooKeeper's maximum heap size, or nil to keep the default.
    var heapMebibytes: Int?
    package var delays = AddedDelays()
    /// Whether `MeasuredServer.setDelays` can delay the syncs, or the links, although `delays` does not.
    var hasAdjustableSyncs = false
    var hasAdjustableLinks = false
    /// The volume that each replica gets for its data directory, or nil to use the local disk.
    package var volume: VolumeModel?

    package init(name: String, program: Program) {
        self.name = name
        self.program = program
    }

    /// Returns a copy with an additional `zoo.cfg` setting, and optionally with another name.
    func setting(_ key: String, to value: Int, named name: String? = nil) -> ServerRecipe {
        var changed = self
        changed.name = name ?? self.name
        changed.settings.append((key, "\(value)"))
        return changed
    }

    /// False for the baseline server, which returns constants. Only the order, length and error code of its replies are
    /// checked.
    package var checksContent: Bool { program != .floor }

    package var isAviary: Bool {
        if case .aviaryd = program { return true }
        return false
    }

    /// True for an aviaryd or ZooKeeper that this tool starts. Such a server has sessions and can be killed.
    package var isManagedZnodeServer: Bool { isAviary || isZooKeeper }

    package var isEtcd: Bool {
        if case .etcd = program { return true }
        return false
    }

    /// A tuned etcd answers reads from its local copy, like ZooKeeper and Aviary.
    var isTunedEtcd: Bool {
        if case .etcd(_, isTuned: true) = program { return true }
        return false
    }

    /// True for a server that is already running.
    package var isExternal: Bool { runningAddresses != nil }

    package var runningAddresses: [ServerAddress]? {
        if case .running(let addresses) = program { return addresses }
        return nil
    }

    var configurationName: String { isEtcd ? "etcd.yaml" : "zoo.cfg" }

    /// True for ZooKeeper, whose throughput rises for many seconds because of JIT compilation.
    package var needsLongWarmUp: Bool { isZooKeeper }

    var isZooKeeper: Bool {
        if case .zooKeeper = program { return true }
        return false
    }

    /// True for ZooKeeper. In about every second run, version 3.8 leaves a single request unanswered indefinitely, so
    /// such a round is repeated and reported. A stall of aviaryd fails the measurement.
    package var mayStall: Bool { isZooKeeper }
}

extension ServerRecipe {
    static let java = "/usr/bin/java"
    static let jar = "/usr/share/java/zookeeper.jar"
    /// ZooKeeper supports TLS only with Netty, and Debian's jar omits some of the required Netty jars from its class
    /// path.
    private static let nettyFactory = "org.apache.zookeeper.server.NettyServerCnxnFactory"
    private static let nettyJars = ["codec", "resolver", "transport-native-unix-common"].map {
        "/usr/share/java/netty-\($0).jar"
    }

    /// The JVM options of the tuned variant: a fixed heap, no concurrent collector, an outstanding-request
    /// limit above the load, no digest, a snapshot every million transactions, and 256 MiB of log preallocation. Writes
    /// are still synced. The replicas of a cluster get smaller heaps, because they share the machine's memory.
    package var tunedOptions: [String] {
        let heap = "\(heapMebibytes ?? (replicaCount == 1 ? 3072 : 1024))m"
        // With so few CPUs, handing requests to worker threads costs more than it gains.
        let pools = MachineDescription.allowedProcessors.count <= 2 ? ["commitProcessor", "nio"] : []
        return [
            "-Xms\(heap)", "-Xmx\(heap)", "-XX:+UseParallelGC", "-XX:+AlwaysPreTouch",
            "-Dzookeeper.globalOutstandingLimit=100000", "-Dzookeeper.digest.enabled=false",
            "-Dzookeeper.snapCount=1000000", "-Dzookeeper.preAllocSize=262144", "-Dzookeeper.nio.numSelectorThreads=1",
        ] + pools.map { "-Dzookeeper.\($0).numWorkerThreads=0" }
    }

    /// Gives ZooKeeper a heap for a large tree, with space for the collector.
    mutating func sizeHeap(forTreeByteCount byteCount: Int) {
        guard heapMebibytes == nil, byteCount > 256 << 20 else { return }
        heapMebibytes = max(replicaCount == 1 ? 3072 : 0, 1024 + ((byteCount * 3 / 2) >> 20))
    }

    /// Throws if the server's program is missing, so that a long run does not fail halfway.
    package func checkInstalled() throws {
        try volume?.checkInstalled()
        switch program {
        case .zooKeeper where access(Self.java, X_OK) != 0 || classPath == nil && access(Self.jar, R_OK) != 0:
            throw BenchmarkError(
                "Apache ZooKeeper is not installed (\(Self.jar)); run apt-get install zookeeper,"
                    + " or remove it from --servers")
        case .aviaryd(let path, _) where access(path, X_OK) != 0:
            throw BenchmarkError(
                "aviaryd not found at \(path); start the tool with Tools/run, or correct the path in --aviaryd or --servers"
            )
        case .etcd(let path, _) where access(path, X_OK) != 0:
            throw BenchmarkError(
                "etcd not found at \(path); run apt-get install etcd-server, set --etcd PATH, or remove it from --servers"
            )
        default: break
        }
    }

    /// The path and the arguments of one replica's process.
    func command(directory: String, port: UInt16) throws -> [String] {
        let configuration = "\(directory)/\(configurationName)"
        switch program {
        case .zooKeeper(let isTuned):
            let tuning = isTuned ? tunedOptions : heapMebibytes.map { ["-Xmx\($0)m"] } ?? []
            let main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
            let netty = tls == nil ? [] : ["-Dzookeeper.serverCnxnFactory=\(Self.nettyFactory)"]
            let jars = ([classPath ?? Self.jar] + (tls == nil ? [] : Self.nettyJars)).joined(separator: ":")
            return [Self.java] + tuning + netty + ["-cp", jars, main, configuration]
        case .aviaryd(let path, let arguments): return [path, "--config", configuration] + arguments
        case .etcd(let path, let isTuned):
            return (isTuned ? ["/usr/bin/env", "GOGC=200"] : []) + [path, "--config-file", configuration]
        case .floor:
            let options = ["--directory", directory, "--port", "\(port)", "--value-bytes", "\(valueByteCount)"]
            return [ScratchDirectory.ownProgram, "floor-server"] + options
        case .running: throw BenchmarkError("\(name) is not started by this tool")
        }
    }

    /// The additional arguments of a baseline server in a cluster.
    func ringArguments(replica: Int, peerPorts: [UInt16]) -> [String] {
        guard program == .floor, replicaCount > 1 else { return [] }
        return ["--peer-port", "\(peerPorts[replica - 1])", "--next-port", "\(peerPorts[replica % replicaCount])"]
    }

    /// Returns the configuration file of one replica, numbered from 1. It keeps ZooKeeper's defaults, except for the
    /// settings needed to run several servers on one machine and to read their counters.
    ///
    /// - Parameters:
    ///   - peerPorts: the replication and election port of each replica.
    ///   - linkPorts: the ports at which other replicas reach each replication port.
    func configuration(directory: String, replica: Int, clientPorts: [UInt16], peerPorts: [UInt16], linkPorts: [UInt16])
        -> String
    {
        if isEtcd {
            return etcdConfiguration(
                directory, replica, clientPorts[replica - 1], peerPorts[2 * (replica - 1)], linkPorts)
        }
        var lines = [
            "tickTime=2000", "dataDir=\(directory)/data", "clientPort=\(clientPorts[replica - 1])",
            "clientPortAddress=127.0.0.1", "maxClientCnxns=0", "4lw.commands.whitelist=*", "admin.enableServer=false",
        ]
        lines += settings.map { "\($0.key)=\($0.value)" }
        if replicaCount > 1 {
            lines += ["initLimit=10", "syncLimit=5"]
            for index in 0..<replicaCount {
                let port = index + 1 == replica ? peerPorts[2 * index] : linkPorts[index]
                lines.append("server.\(index + 1)=127.0.0.1:\(port):\(peerPorts[2 * index + 1])")
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private func etcdConfiguration(
        _ directory: String, _ replica: Int, _ port: UInt16, _ peerPort: UInt16, _ peers: [UInt16]
    ) -> String {
        let members = (1...replicaCount).map { "member\($0)=http://127.0.0.1:\(peers[$0 - 1])" }
        return """
            name: member\(replica)
            data-dir: \(JSONValue.text("\(directory)/data").formatted(.indented))
            listen-client-urls: http://127.0.0.1:\(port)
            advertise-client-urls: http://127.0.0.1:\(port)
            listen-peer-urls: http://127.0.0.1:\(peerPort)
            initial-advertise-peer-urls: http://127.0.0.1:\(peers[replica - 1])
            initial-cluster: \(members.joined(separator: ","))
            \(isTunedEtcd ? "quota-backend-bytes: 8589934592\nlogger: zap\nlog-level: error" : "")

            """
    }
}
