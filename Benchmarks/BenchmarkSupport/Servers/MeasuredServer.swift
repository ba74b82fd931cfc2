import Glibc
import ToolOutput

/// A standalone server or a cluster that is ready to be measured.
package final class MeasuredServer {
    package let recipe: ServerRecipe
    package let addresses: [ServerAddress]
    /// The negotiated TLS version and cipher, or nil for a plaintext server.
    package private(set) var negotiatedTLS: String?
    /// The TLS address of each replica, keyed by its plaintext port. Counters are read from the plaintext port.
    private var secureAddresses: [UInt16: ServerAddress] = [:]
    private var children: [ChildProcess] = []
    private var links: [DelayedLink] = []
    private var slowDisk: Interposer?
    private(set) var delays: AddedDelays
    /// The volume of each replica, if the recipe has a model.
    private(set) var volumes: [MountedVolume] = []
    let directory: String

    package var name: String { recipe.name }

    /// Empties `directory`, starts the processes in it, and waits until each accepts a session.
    package init(_ recipe: ServerRecipe, directory: String) throws {
        self.recipe = recipe
        self.directory = directory
        delays = recipe.delays
        if case .running(let addresses) = recipe.program {
            self.addresses = try addresses.map { try $0.located() }
        } else {
            try recipe.checkInstalled()
            try ScratchDirectory.makeEmpty(directory)
            let clientPorts = try Listener.freePorts(recipe.replicaCount * 5)
            let certificates = try recipe.tls.map { _ in try Certificates(directory: directory) }
            let peerPorts = Array(clientPorts.dropFirst(recipe.replicaCount))
            addresses = clientPorts.prefix(recipe.replicaCount).map { ServerAddress(port: $0) }
            let linkPorts = try openLinks(peerPorts)
            let delay = recipe.delays.syncMicroseconds
            if delay > 0 || recipe.hasAdjustableSyncs {
                slowDisk = try Interposer.slowDisk(microseconds: delay, directory: directory)
            }
            let wrapper = (slowDisk?.loaded(into: recipe) ?? recipe).wrapper
            for replica in 1...recipe.replicaCount {
                let own = "\(directory)/\(replica)"
                try ScratchDirectory.make("\(own)/data")
                if let model = recipe.volume { volumes.append(try MountedVolume(model, at: "\(own)/data")) }
                if recipe.replicaCount > 1, !recipe.isEtcd {
                    try TextFile.write("\(replica)\n", to: "\(own)/data/myid")
                }
                var text = recipe.configuration(
                    directory: own, replica: replica, clientPorts: clientPorts, peerPorts: peerPorts,
                    linkPorts: linkPorts)
                if let version = recipe.tls, let certificates {
                    var secure = ServerAddress(port: clientPorts[clientPorts.count - replica])
                    secure.tls = try TLSClient(version, certificates)
                    secureAddresses[clientPorts[replica - 1]] = secure
                    text += certificates.serverConfiguration(version, port: secure.port)
                }
                try TextFile.write(text, to: "\(own)/\(recipe.configurationName)")
                let command = try recipe.command(directory: own, port: clientPorts[replica - 1])
                let ring = recipe.ringArguments(replica: replica, peerPorts: peerPorts)
                let prefix = wrapper.isEmpty ? [] : ["/usr/bin/env"] + wrapper
                children.append(try ChildProcess(prefix + command + ring, logPath: "\(own)/output.log"))
            }
        }
        try waitUntilReady()
        try checkSettings()
    }

    deinit { stop(removingData: false) }

    /// Starts a server in a subdirectory of `directory`, runs `body`, and removes the server's data.
    static func with<Value>(_ recipe: ServerRecipe, in directory: String, _ body: (MeasuredServer) throws -> Value)
        throws -> Value
    {
        if !recipe.isExternal { ProgressReporter.step("starting \(recipe.name)") }
        let server = try MeasuredServer(recipe, directory: "\(directory)/\(recipe.name)")
        defer { server.stop() }
        return try server.labelingErrors { try body(server) }
    }

    /// Returns the port at which each replica's peers reach it, which is that of a relay if links are delayed.
    ///
    /// - Parameter ports: two ports for each replica, followed by one for each relay.
    private func openLinks(_ ports: [UInt16]) throws -> [UInt16] {
        let (count, delay) = (recipe.replicaCount, recipe.delays.linkMicroseconds)
        guard delay > 0 || recipe.hasAdjustableLinks else { return (0..<count).map { ports[2 * $0] } }
        links = try (0..<count).map {
            try DelayedLink(port: ports[2 * count + $0], to: ports[2 * $0], roundTripMicroseconds: delay)
        }
        return links.map(\.port)
    }

    /// Changes the delays of the running server. Its recipe must have made them adjustable.
    func setDelays(_ delays: AddedDelays) throws {
        self.delays = delays
        try slowDisk?.setDelay(microseconds: delays.syncMicroseconds)
        for link in links { link.setRoundTrip(microseconds: delays.linkMicroseconds) }
    }

    /// The version of a peer, the TLS parameters, any added delays, and the volume model.
    var notes: [String] {
        [
            version.map { "\(name): version \($0)" }, negotiatedTLS.map { "\(name): \($0)" }, recipe.delays.note,
            recipe.volume?.note,
        ]
        .compactMap { $0 }
    }

    private var version: Substring? {
        let text: String?
        if recipe.isEtcd {
            let field = try? EtcdConnection(addresses[0]).call(EtcdMessages.status, []).part(2)
            text = field.map { String(decoding: $0.bytes, as: UTF8.self) }
        } else {
            text = recipe.isZooKeeper ? ServerStatus(at: addresses[0]).version : nil
        }
        return text?.drop { !$0.isNumber }.prefix { $0.isNumber || $0 == "." }
    }

    /// Throws if aviaryd ignored a setting. It only warns about unknown keys, so the wrong configuration would be
    /// measured.
    private func checkSettings() throws {
        let output = children.first.flatMap { TextFile.read($0.logPath) } ?? ""
        for (key, _) in recipe.settings where output.contains("\(key) is not known") {
            throw BenchmarkError(
                """
                this aviaryd does not support \(key); select a newer one with --aviaryd, or remove \(name) from \
                --servers
                """
            )
        }
    }

    /// Repeats `attempt` while it throws a `BenchmarkError`. Fails after `seconds`, or if a process exits.
    func retry<Value>(
        during activity: String, seconds: Int, pauseMicroseconds: UInt32 = 5000, _ attempt: () throws -> Value
    ) throws -> Value {
        let end = monotonicNanoseconds() + UInt64(seconds) * 1_000_000_000
        while true {
            do { return try attempt() } catch let error as BenchmarkError {
                try Interruption.check()
                try checkRunning(during: activity)
                guard monotonicNanoseconds() < end else {
                    throw BenchmarkError(
                        "\(name) did not complete \(activity) in \(seconds) s: \(error)\n\(outputTail)")
                }
                usleep(pauseMicroseconds)
            }
        }
    }

    /// If a process has exited, throws an error with its last output.
    func checkRunning(during activity: String) throws {
        for child in children where !child.isRunning {
            throw BenchmarkError("\(name) exited during \(activity); last output:\n\(child.outputTail)")
        }
    }

    /// Runs a load to completion, using this server's protocol.
    ///
    /// Calls `atStart` after all clients have connected and `atEnd` before any disconnects, so that request costs
    /// exclude handshakes.
    func run(_ plan: LoadPlan, atStart: () -> Void = {}, atEnd: () -> Void = {}) throws -> LoadResult {
        let result = try LoadRun(plan, isEtcd: recipe.isEtcd, atStart: atStart).finish(atEnd: atEnd)
        try check(result)
        return result
    }

    /// Throws if a load's result is invalid, because a replica exited or the added delays had no effect.
    func check(_ result: LoadResult) throws {
        try delays.check(result.writes)
        // A replica without clients could crash unnoticed, which would give the others more of the machine.
        try checkRunning(during: "the load")
    }

    /// Waits until every replica has applied all acknowledged writes.
    func synchronize() throws {
        guard addresses.count > 1 else { return }
        // A follower that has fallen behind during a bulk load refuses new sessions.
        try waitUntilReady()
        for address in addresses {
            let client = try SimpleClient(address, replyMilliseconds: 300_000)
            try client.sync()
            try client.close()
        }
    }

    /// Runs a load for as long as `body` takes, regardless of the plan's duration.
    func sustain(_ plan: LoadPlan, during body: () throws -> Void) throws -> LoadResult {
        var endless = plan
        endless.durationNanoseconds = 0
        let stop = StopFlag()
        let load = try LoadRun(endless, stop: stop)
        let outcome = Result { try body() }
        stop.raise()
        let result = try load.finish()
        try outcome.get()
        return result
    }

    /// Makes the first replica take a checkpoint and a snapshot, and waits for both. Uses the aviaryctl in aviaryd's
    /// directory.
    func takeSnapshot() throws { try runControlTool(["snapshot", dataDirectory()]) }

    /// Runs the aviaryctl in aviaryd's directory.
    func runControlTool(_ arguments: [String]) throws {
        guard case .aviaryd(let path, _) = recipe.program else {
            throw BenchmarkError("cannot take a snapshot: \(name) is not an aviaryd")
        }
        let tool = (path.lastIndex(of: "/").map { String(path[...$0]) } ?? "") + "aviaryctl"
        guard access(tool, X_OK) == 0 else {
            throw BenchmarkError("aviaryctl not found at \(tool); run swift build -c release --product aviaryctl")
        }
        try ChildProcess.run(tool, arguments, logPath: "\(directory)/aviaryctl.log")
    }

    /// The data directory of the replica at an index of `addresses`.
    func dataDirectory(_ index: Int = 0) -> String { "\(directory)/\(index + 1)/data" }

    /// Kills the replica at an index of `addresses`, and moves all of its data except `myid` aside. Deleting it would
    /// stall the disk, which the other replicas share.
    func wipe(_ index: Int) throws {
        children[index].kill()
        for entry in ScratchDirectory.names(in: dataDirectory(index)) where entry != "myid" {
            let (path, aside) = ("\(dataDirectory(index))/\(entry)", "\(directory)/wiped-\(monotonicNanoseconds())")
            guard rename(path, aside) == 0 else { throw BenchmarkError.system("rename", path) }
        }
    }

    /// Starts one replica again, without waiting for it.
    func relaunch(_ index: Int) throws { children[index] = try children[index].relaunched() }

    /// Runs `body`, and prefixes any error with `label` or this server's name.
    func labelingErrors<Value>(as label: String? = nil, _ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch {
            var labeled = BenchmarkError(label ?? name, error)
            // The logs are deleted with the servers' directories. An error of several lines already has one.
            if !Interruption.isPending, !labeled.description.contains("\n") {
                for (index, child) in children.enumerated() {
                    labeled.description += "\nend of the log of server \(index + 1):\n\(child.outputTail)"
                }
            }
            throw labeled
        }
    }

    func leaderIndex() throws -> Int { addresses.firstIndex(of: try plainPlace(.leader)[0]) ?? 0 }

    /// Returns a number that grows with each election that the replica at an index of `addresses` sees.
    func leaderTerm(_ index: Int) throws -> Double {
        let epoch = TextFile.read("\(dataDirectory(index))/version-2/currentEpoch").flatMap { Double($0) }
        guard let term = try counters(at: addresses[index])["zk_leader_changes"] ?? epoch else {
            throw BenchmarkError("cannot count elections: the server has neither leader_changes nor an epoch")
        }
        return term
    }

    /// Kills the replica at an index of `addresses` with SIGKILL.
    func kill(_ index: Int) { children[index].kill() }

    /// Starts the processes again, without waiting for them.
    func launch() throws { for index in children.indices { try relaunch(index) } }

    /// Kills any running processes, starts them again, and waits until they are ready.
    func restart() throws {
        kill()
        try launch()
        try waitUntilReady()
    }

    /// Waits until every address accepts a session. If a process exits first, throws an error with its last output.
    package func waitUntilReady(seconds: Int = 120) throws {
        // A running server gets one attempt, because repeating a wrong password would not help.
        guard !recipe.isExternal else { return try addresses.forEach(trySession) }
        for address in addresses {
            var patience = 50
            try retry(during: "startup", seconds: seconds) {
                let triedAt = monotonicNanoseconds()
                defer {
                    // A refused connection does not extend the timeout. ZooKeeper may never answer its first
                    // connection, and a long timeout would inflate the measured startup time.
                    if (monotonicNanoseconds() - triedAt) / 1_000_000 >= patience / 2 {
                        patience = min(patience * 2, 5000)
                    }
                }
                guard recipe.isEtcd else { return try SimpleClient(address, replyMilliseconds: patience).close() }
                _ = try EtcdConnection(address, replyMilliseconds: patience)
            }
        }
        // The TLS port may open shortly after the plaintext port.
        for address in secureAddresses.values {
            try retry(during: "a TLS handshake at \(address)", seconds: 10) {
                var impatient = address
                impatient.timeoutSeconds = 5
                try trySession(at: impatient)
            }
        }
    }

    private func trySession(at address: ServerAddress) throws {
        let client = try SimpleClient(address)
        negotiatedTLS = client.agreement
        try client.close()
    }

    /// The process IDs. Empty if this tool did not start the server.
    package var processes: [Int32] { children.map(\.process) }

    /// Returns the cumulative resource use of all processes.
    package func usage() -> ProcessUsage { ProcessUsage(processes: processes) }

    /// Returns the `mntr` counters, summed over the replicas. Empty if the server does not support `mntr`. For etcd,
    /// returns only its sync count.
    package func counters() -> [String: Double] {
        guard recipe.program != .floor else { return [:] }
        if recipe.isEtcd {
            let pages = addresses.compactMap { try? SimpleClient.ask($0, word: "GET /metrics HTTP/1.0\r\n\r\n") }
            return Self.sum(pages.map { Self.parseCounters($0).filter { $0.key == Self.etcdSyncCounter } })
        }
        let replicas = addresses.compactMap { try? counters(at: $0) }
        return replicas.count == 1 ? replicas[0] : Self.sum(replicas)
    }

    /// Returns the `mntr` counters of one replica.
    func counters(at address: ServerAddress) throws -> [String: Double] {
        Self.parseCounters(try SimpleClient.ask(address, word: "mntr"))
    }

    /// Sums the counters of several replicas, omitting averages, extremes and percentiles.
    static func sum(_ replicas: [[String: Double]]) -> [String: Double] {
        var total: [String: Double] = [:]
        for counters in replicas {
            for (name, value) in counters where !isStatistic(name) {
                total[name, default: 0] += value
            }
        }
        return total
    }

    static let etcdSyncCounter = "etcd_disk_wal_fsync_duration_seconds_count"

    /// True for averages, extremes and percentiles, which can be neither added nor subtracted.
    static func isStatistic(_ name: String) -> Bool {
        ["avg", "min", "max", "p50", "p95", "p99", "p999"].contains { name.hasPrefix("zk_\($0)_") }
    }

    /// Returns the addresses to distribute connections over, based on the current leader. If `placement` is nil,
    /// returns all addresses in their original order.
    package func place(_ placement: Placement?) throws -> [ServerAddress] {
        try plainPlace(placement).map { secureAddresses[$0.port] ?? $0 }
    }

    private func plainPlace(_ placement: Placement?) throws -> [ServerAddress] {
        guard let placement, recipe.program != .floor else { return addresses }
        return try retry(during: "a leader election", seconds: 20, pauseMicroseconds: 50_000) {
            let states = addresses.map { (try? state(at: $0)) ?? "unknown" }
            if let chosen = placement.choose(among: addresses, states: states) { return chosen }
            // A running cluster may hide its roles, have observers, or be listed only in part.
            if recipe.isExternal, placement == .spread { return addresses }
            throw BenchmarkError("no stable leader; replica states: \(states.joined(separator: ", "))")
        }
    }

    /// Waits until a resumed aviaryd cluster has been confirmed by a quorum again. Its servers count the suspension as
    /// staleness, and may otherwise close connections that they have just accepted.
    func waitUntilConfirmed() throws {
        guard addresses.count > 1 else { return }
        try retry(during: "its resumption", seconds: 20, pauseMicroseconds: 0) {
            // The reported age advances only at a server's next tick.
            usleep(100_000)
            for address in addresses where try counters(at: address)["zk_state_age_ms"] ?? .infinity >= 300 {
                throw BenchmarkError("\(address) has no confirmed leader")
            }
        }
    }

    private func state(at address: ServerAddress) throws -> String? {
        if recipe.isEtcd { return try EtcdConnection(address, replyMilliseconds: 5000).state }
        return ServerStatus(at: address).role
    }

    static func parseCounters(_ text: String) -> [String: Double] {
        var counters: [String: Double] = [:]
        for line in text.split(separator: "\n") {
            let parts = line.split { $0 == "\t" || $0 == " " }
            if parts.count == 2, let number = Double(parts[1]) { counters[String(parts[0])] = number }
        }
        return counters
    }

    /// Waits until the processes are idle, so that one round's background work does not affect the next. Returns false
    /// on timeout.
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

    /// False once any process that this tool started has exited.
    package var isRunning: Bool { children.allSatisfy(\.isRunning) }

    /// The number of the server's processes that have exited.
    var endedCount: Int { children.count { !$0.isRunning } }

    /// The last lines of the first process's output.
    package var outputTail: String { children.first?.outputTail ?? "" }

    /// Sends a signal to all processes.
    func signal(_ number: Int32) { for child in children where child.isRunning { Glibc.kill(child.process, number) } }

    /// Kills all processes with SIGKILL.
    package func kill() { for child in children { child.kill() } }

    /// Stops the processes. The shutdown is graceful only if their data is kept.
    package func stop(removingData: Bool = true) {
        // An etcd leader would spend seconds trying to transfer leadership to members that have already stopped.
        if recipe.isEtcd || removingData { kill() }
        for child in children { child.terminate() }
        links = []
        if removingData { volumes = [] }
        if removingData && !recipe.isExternal { ScratchDirectory.remove(directory) }
    }
}
