import ConfigurationParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import ToolOutput
import ZooKeeperMigration

/// Every step of a move that is possible while ZooKeeper serves. The quick checks come first.
struct Rehearsal {
    let old: AgentGroup<ZooKeeperAgent>
    let new: AgentGroup<AviaryAgent>
    let command: MigrateCommand

    /// A greater lag would add noticeably to the pause.
    private static let lagMillisecondsMax = 1_000

    /// - Returns: the IDs of the copies.
    func run() throws(MoveFailure) -> [String] {
        let servers = try old.ask(.describe)
        for server in servers {
            printError(
                "\(server["host"]): ZooKeeper \(server["version"]), \(server["mode"]), zxid \(server.head.zxid.text)")
        }
        try requireAll(servers, of: "ZooKeeper")
        guard servers.count(where: { ["leader", "standalone"].contains($0["mode"]) }) == 1 else {
            throw MoveFailure("the servers do not have exactly one leader; list the hosts of one ensemble")
        }
        let settings = try new.ask(.state)
        try requireAll(settings, of: "Aviary")
        try refuse(problems(in: servers) + changes(from: servers, to: settings) + partialTrial(in: settings))
        for aviary in settings where !aviary["local_admin_port"].isEmpty && !servers[0]["admin_port"].isEmpty {
            printError(
                "\(aviary["host"]): note: the admin port \(aviary["local_admin_port"]) will listen only on loopback; to reach it "
                    + "from other machines as before, set admin.serverAddress=0.0.0.0 in Aviary's zoo.cfg")
        }
        let copies = try new.ask(
            .prepare, AgentMessage().adding("client_port", servers.flatMap { $0.values("client_port") }))
        printError("the configurations agree")
        if new.hosts.count > 1 {
            try new.ask(
                .probePeers, AgentMessage(["offset": sharesPeerPort(servers, settings) ? command.portOffset : 0]))
            printError("the peer links work")
        }
        // One at a time, because each may cost the leader a snapshot.
        for host in new.hosts {
            try new.ask(.follow, on: host, importRequest(servers))
            try awaitCopy(on: host)
        }
        printError("checking every znode")
        try refuse(problems(in: try new.ask(.check, isUnbounded: true)))
        for host in new.hosts { try awaitCopy(on: host) }
        try compareCopies()
        return copies.map { $0["copy"] }
    }

    /// Every configured server must be on exactly one of the hosts.
    private func requireAll(_ servers: [AgentMessage], of system: String) throws(MoveFailure) {
        let found = servers.map { $0["id"] }.sorted()
        for server in servers {
            let listed = server.entries.map(\.member.id.description).sorted()
            if listed.isEmpty ? servers.count == 1 : listed == found { continue }
            let hosts = servers.map { "\($0["host"]) is \($0.entries.isEmpty ? "standalone" : "server \($0["id"])")" }
            throw MoveFailure(
                "\(server["host"]): \(system)'s configuration has the servers [\(listed.joined(separator: ", "))], but "
                    + "\(hosts.joined(separator: ", ")); list every server's host, and check myid and the server.N lines"
            )
        }
    }

    private func problems(in responses: [AgentMessage]) -> [String] {
        responses.flatMap { response in response.values("problem").map { "\(response["host"]): \($0)" } }
    }

    private func changes(from servers: [AgentMessage], to settings: [AgentMessage]) -> [String] {
        settings.flatMap { aviary in
            let zooKeeper = servers.first { $0["host"] == aviary["host"] } ?? servers[0]
            let changes = ClientBehavior(lines: zooKeeper.values("setting"))
                .changes(in: ClientBehavior(lines: aviary.values("setting")))
            let localFiles = zooKeeper["host"] == aviary["host"] ? zooKeeper.values("dynamic_file") : []
            let shared = aviary.values("dynamic_file").filter(localFiles.contains).map {
                "dynamicConfigFile is ZooKeeper's file \($0), which Aviary would rewrite and need at every start; copy it "
                    + "to a folder that Aviary may write, or put its server.N lines into zoo.cfg"
            }
            return (changes + shared).map { "\(aviary["host"]): \($0)" }
        }
    }

    private func partialTrial(in settings: [AgentMessage]) -> [String] {
        let line = "aviary.zookeeperSessionPasswords=true"
        let lacking = settings.filter { !$0.values("setting").contains(line) }
        guard lacking.count < settings.count else { return [] }
        return lacking.map {
            "\($0["host"]): its sessions would not survive a rollback; set \(line), as on the other hosts"
        }
    }

    private func refuse(_ problems: [String]) throws(MoveFailure) {
        func words(_ text: String) -> [Substring] { text.split { $0.isWhitespace || ":;,=\"".contains($0) } }
        let open = problems.filter { problem in
            !command.accept.contains { !words($0).isEmpty && words(problem).contains(words($0)) }
        }
        for problem in problems where !open.contains(problem) { printError("accepted: \(problem.printable())") }
        if !open.isEmpty {
            throw MoveFailure(open + ["to move despite a problem, pass some of its words to --accept"])
        }
    }

    /// Any ZooKeeper server may need its quorum port at any moment, to become the leader.
    private func sharesPeerPort(_ servers: [AgentMessage], _ settings: [AgentMessage]) -> Bool {
        settings.contains { aviary in
            let port = aviary.entries.first { $0.member.id.description == aviary["id"] }?.member.peerPort ?? 0
            return servers.contains { $0["network"] == aviary["network"] && $0.values("peer_port").contains("\(port)") }
        }
    }

    /// Describes the ensemble to a new machine.
    private func importRequest(_ servers: [AgentMessage]) -> AgentMessage {
        if servers[0].entries.isEmpty {
            return AgentMessage(["obstacle": "a standalone ZooKeeper can be followed only on its own machine"])
        }
        if servers[0]["quorum_tls"] == "true" {
            return AgentMessage(["obstacle": "sslQuorum needs a copy of that file with a certificate for this machine"])
        }
        let named = servers.flatMap(\.entries).filter { !$0.member.isWildcard }
        var lines = servers[0].values("timing") + ["standaloneEnabled=false"]
        for server in servers {
            guard var entry = named.first(where: { $0.member.id.description == server["id"] }) else { continue }
            entry.clientPort = Int(server["client_port"])
            lines.append(entry.text)
        }
        return AgentMessage(body: Array(lines.joined(separator: "\n").utf8))
    }

    /// Loading may take any time. Only a copy that stays disconnected or behind fails.
    private func awaitCopy(on host: String) throws(MoveFailure) {
        var patience = command.onHosts.limit
        var due = ContinuousClock.now + .seconds(2)
        while true {
            let start = ContinuousClock.now
            let status = try new.ask(.progress, on: host)
            if status["state"] == "following", status["znodes"] != "0",
                Int(status["lag_ms"]) ?? 0 <= Self.lagMillisecondsMax
            {
                return
            }
            if patience < .zero { throw MoveFailure("\(host): the copy does not become current: \(status["line"])") }
            if .now > due {
                printError("\(host): \(status["line"].printable())")
                due = .now + .seconds(5)
            }
            usleep(100_000)
            if !["syncing", "loading"].contains(status["state"]) { patience -= .now - start }
        }
    }

    private func compareCopies() throws(MoveFailure) {
        let marks = try new.ask(.mark).map(\.head.zxid)
        let last = marks.max() ?? .zero
        let tails = try old.ask(.liveTail, AgentMessage(["zxid": (marks.min() ?? .zero).rawValue])).flatMap(\.body)
        let results = try new.ask(.rehearse, AgentMessage(["zxid": last.rawValue], body: tails))
        try results.requireEqual("fingerprint", remedy: "erase Aviary's data directories except for myid")
        printError("the tails continue the copies, which are equal at zxid \(last.text)")
    }
}

extension AgentMessage {
    fileprivate var entries: [ServerEntry] { values("server").compactMap(ServerEntry.init(line:)) }
}

extension [AgentMessage] {
    func requireEqual(_ name: String, remedy: String) throws(MoveFailure) {
        if Set(map { $0[name] }).count == 1 { return }
        let values = map { "\($0["host"]) has \($0[name])" }.joined(separator: ", ")
        throw MoveFailure("the copies differ: \(values); \(remedy)")
    }
}
