import Glibc

/// A server, or a cluster on this machine, that is ready to be measured.
package final class MeasuredServer {
    package let recipe: ServerRecipe
    package let addresses: [ServerAddress]
    /// The version and the cipher that a handshake agreed on; nil for a server that is measured in the clear.
    package private(set) var tlsAgreement: String?
    /// By the plain port beside them, at which counters are asked for.
    private var secureAddresses: [UInt16: ServerAddress] = [:]
    private var children: [ChildProcess] = []
    private var commands: [(path: String, arguments: [String], log: String)] = []
    let directory: String

    package var name: String { recipe.name }

    /// Starts the processes below `directory`, which is emptied first, and waits until each opens a session.
    package init(_ recipe: ServerRecipe, directory: String) throws {
        self.recipe = recipe
        self.directory = directory
        if case .running(let addresses) = recipe.program {
            self.addresses = addresses
        } else {
            ScratchDirectory.remove(directory)
            try ScratchDirectory.make(directory)
            let clientPorts = try Listener.freePorts(recipe.replicaCount * 4)
            let tls = try recipe.tls.map { try TLSClient($0, directory: directory) }
            let peerPorts = Array(clientPorts.dropFirst(recipe.replicaCount))
            addresses = clientPorts.prefix(recipe.replicaCount).map { ServerAddress(host: "127.0.0.1", port: $0) }
            for replica in 1...recipe.replicaCount {
                let own = "\(directory)/\(replica)"
                try ScratchDirectory.make("\(own)/data")
                if recipe.replicaCount > 1, !recipe.isEtcd {
                    try TextFile.write("\(replica)\n", to: "\(own)/data/myid")
                }
                var text = recipe.configuration(
                    directory: own, replica: replica, clientPorts: clientPorts, peerPorts: peerPorts)
                if let tls {
                    var secure = ServerAddress(host: "127.0.0.1", port: clientPorts[clientPorts.count - replica])
                    secure.tls = tls
                    secureAddresses[clientPorts[replica - 1]] = secure
                    text += tls.serverConfiguration(port: secure.port)
                }
                try TextFile.write(text, to: "\(own)/\(recipe.configurationName)")
                let (path, arguments) = try recipe.command(
                    directory: own, port: clientPorts[replica - 1], tool: ScratchDirectory.ownProgram)
                let words = (recipe.wrapper.isEmpty ? [] : ["/usr/bin/env"] + recipe.wrapper) + [path] + arguments
                commands.append((words[0], Array(words.dropFirst()), "\(own)/output.log"))
            }
            try launch()
        }
        try waitUntilReady(seconds: commands.isEmpty ? 3 : 120)
        try checkSettings()
    }

    deinit { stop(removingData: false) }

    /// aviaryd only warns of a key that it does not know, and would be measured as something that it is not.
    private func checkSettings() throws {
        let output = commands.first.flatMap { TextFile.read($0.log) } ?? ""
        for (key, _) in recipe.settings where output.contains("\(key) is not known") {
            throw BenchmarkError(
                "this aviaryd does not know \(key): give a newer one with --aviaryd, or leave \(name) out with --servers"
            )
        }
    }

    /// The secure port may open a moment after the plain one.
    private func checkTLS(at address: ServerAddress) throws {
        let end = monotonicNanoseconds() + 10_000_000_000
        while true {
            do {
                let client = try SimpleClient(address, replyMilliseconds: 5000)
                tlsAgreement = client.agreement
                return try client.close()
            } catch {
                guard monotonicNanoseconds() < end else {
                    throw BenchmarkError("\(name) does not serve TLS at \(address): \(error)\n\(lastWords)")
                }
                usleep(5000)
            }
        }
    }

    /// Runs a load to its end, in the protocol of this server.
    ///
    /// `atStart` is called when all are connected, `atEnd` before the first leaves: handshakes are no cost of requests.
    func run(_ plan: LoadPlan, atStart: () -> Void = {}, atEnd: () -> Void = {}) throws -> LoadResult {
        let result =
            try recipe.isEtcd
            ? EtcdWorker.run(plan, atStart: atStart, atEnd: atEnd)
            : LoadRun.start(plan, atStart: atStart).finish(atEnd: atEnd)
        // A replica to which nobody is connected dies unnoticed, and leaves more of the machine to the others.
        for child in children where !child.isRunning {
            throw BenchmarkError("a process ended under load; its last words:\n\(child.lastWords)")
        }
        return result
    }

    /// Has the first replica of aviaryd make a checkpoint and a snapshot, by the aviaryctl beside it, and waits for them.
    func takeSnapshot() throws {
        guard case .aviaryd(let path, _) = recipe.program else { throw BenchmarkError("\(name) is no aviaryd") }
        let tool = (path.lastIndex(of: "/").map { String(path[...$0]) } ?? "") + "aviaryctl"
        guard access(tool, X_OK) == 0 else {
            throw BenchmarkError("there is no aviaryctl at \(tool): swift build -c release --product aviaryctl")
        }
        try ChildProcess.run(tool, ["snapshot", "\(directory)/1/data"], logPath: "\(directory)/aviaryctl.log")
    }

    /// Names this server in the errors of `body`.
    func blamed<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch { throw BenchmarkError(name, error) }
    }

    func killLeader() throws {
        let leader = try plainPlace(.leader)
        for (address, child) in zip(addresses, children) where leader.contains(address) { child.kill() }
    }

    /// Starts the processes, without waiting for them.
    package func launch() throws {
        children = try commands.map { command in
            try ChildProcess(
                name: name, path: command.path, arguments: command.arguments, logPath: command.log)
        }
    }

    /// Waits until every address opens a session; a process that ends meanwhile is an error that shows its last words.
    package func waitUntilReady(seconds: Double = 120) throws {
        let end = monotonicNanoseconds() + UInt64(seconds * 1e9)
        for address in addresses {
            var patience = 50
            while true {
                let triedAt = monotonicNanoseconds()
                do {
                    if recipe.isEtcd {
                        _ = try EtcdConnection(address, replyMilliseconds: patience)
                    } else {
                        try SimpleClient(address, replyMilliseconds: patience).close()
                    }
                    break
                } catch let error as BenchmarkError {
                    for child in children where !child.isRunning {
                        throw BenchmarkError("\(name) ended while starting; its last words:\n\(child.lastWords)")
                    }
                    guard monotonicNanoseconds() < end else {
                        let words = children.first?.lastWords ?? ""
                        throw BenchmarkError(
                            "\(name) at \(address) is not ready after \(seconds) s: \(error)\n\(words)")
                    }
                    // Refusals earn no patience: ZooKeeper may never answer its first connection, and starts are timed.
                    if (monotonicNanoseconds() - triedAt) / 1_000_000 >= patience / 2 {
                        patience = min(patience * 2, 5000)
                    }
                    usleep(5000)
                }
            }
        }
        for address in secureAddresses.values { try checkTLS(at: address) }
    }

    /// The processes, none for a server that was not started here.
    package var processes: [Int32] { children.map(\.process) }

    /// What all processes used so far.
    package func usage() -> ProcessUsage { ProcessUsage(processes: processes) }

    /// The counters that the replicas report by `mntr`, those of several added up; none from a server that does not
    /// know the word.
    package func counters() -> [String: Double] {
        guard recipe.program != .floor else { return [:] }
        if recipe.isEtcd {
            let pages = addresses.compactMap { try? SimpleClient.ask($0, word: "GET /metrics HTTP/1.0\r\n\r\n") }
            return Self.sum(pages.map { Self.parseCounters($0).filter { $0.key == Self.etcdSyncCounter } })
        }
        let replicas = addresses.compactMap { try? SimpleClient.ask($0, word: "mntr") }.map(Self.parseCounters)
        return replicas.count == 1 ? replicas[0] : Self.sum(replicas)
    }

    /// Adds up the counters of several replicas, without those whose sum means nothing: averages and the like.
    static func sum(_ replicas: [[String: Double]]) -> [String: Double] {
        var total: [String: Double] = [:]
        for counters in replicas {
            for (name, value) in counters where !statisticPrefixes.contains(where: { name.hasPrefix($0) }) {
                total[name, default: 0] += value
            }
        }
        return total
    }

    static let etcdSyncCounter = "etcd_disk_wal_fsync_duration_seconds_count"

    private static let statisticPrefixes = [
        "zk_avg_", "zk_min_", "zk_max_", "zk_p50_", "zk_p95_", "zk_p99_", "zk_p999_",
    ]

    /// The addresses that connections are dealt out to, as the replicas say now who leads; all of them, in their own
    /// order, when no placement is asked for.
    package func place(_ placement: Placement?) throws -> [ServerAddress] {
        try plainPlace(placement).map { secureAddresses[$0.port] ?? $0 }
    }

    private func plainPlace(_ placement: Placement?) throws -> [ServerAddress] {
        guard let placement else { return addresses }
        let end = monotonicNanoseconds() + 20_000_000_000
        while true {
            let states = addresses.map { (try? state(at: $0)) ?? "unknown" }
            if let chosen = placement.choose(among: addresses, states: states) { return chosen }
            guard monotonicNanoseconds() < end else {
                throw BenchmarkError(
                    "\(name) has no leader with followers: its replicas are \(states.joined(separator: ", "))")
            }
            usleep(50_000)
        }
    }

    private func state(at address: ServerAddress) throws -> String? {
        if recipe.isEtcd { return try EtcdConnection(address, replyMilliseconds: 5000).state }
        return Placement.state(inMonitor: try SimpleClient.ask(address, word: "mntr"))
    }

    static func parseCounters(_ text: String) -> [String: Double] {
        var counters: [String: Double] = [:]
        for line in text.split(separator: "\n") {
            let parts = line.split { $0 == "\t" || $0 == " " }
            if parts.count == 2, let number = Double(parts[1]) { counters[String(parts[0])] = number }
        }
        return counters
    }

    /// Waits until the processes are idle, so that what one round left to do is not paid for by the next one.
    package func waitUntilIdle(seconds: Double = 5) -> Bool {
        guard !children.isEmpty else { return true }
        let end = monotonicNanoseconds() + UInt64(seconds * 1e9)
        var before = usage()
        while monotonicNanoseconds() < end {
            usleep(200_000)
            let now = usage()
            if now.since(before).processorNanoseconds <= 10_000_000 * UInt64(children.count) { return true }
            before = now
        }
        return false
    }

    /// False once a process that was started here has ended.
    package var isRunning: Bool { children.allSatisfy(\.isRunning) }

    /// How many of its processes have ended.
    var endedCount: Int { children.count { !$0.isRunning } }

    /// The end of what the first process printed.
    package var lastWords: String { children.first?.lastWords ?? "" }

    /// Kills all processes at once, as a power cut would end them.
    package func kill() { for child in children { child.kill() } }

    /// Ends the processes, in good order if their data is to stay.
    package func stop(removingData: Bool = true) {
        // A leader of etcd waits for seconds to hand its office to members that are gone.
        if recipe.isEtcd || removingData { kill() }
        for child in children { child.terminate() }
        let hadChildren = !commands.isEmpty
        children = []
        if removingData && hadChildren { ScratchDirectory.remove(directory) }
    }
}
