import ConfigurationParser
import ControlSocket
import CoreTypes
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage
import ZooKeeperServer

/// Builds, completes or invalidates one copy, and starts or stops its server.
final class AviaryAgent: MigrationAgent {
    enum Step: String {
        case state, prepare, probePeers, follow, progress, check, mark, rehearse, plan, cutOver, start, ready, hold
        case invalidate
    }

    /// What the data directory holds.
    enum Contents: String {
        case nothing
        /// A copy that has never served, whether or not it is complete.
        case copy
        /// The data of a server that may have served.
        case cluster
    }

    static let role = "Aviary"

    private let options: HostOptions
    private let shell: HostShell
    private let settings: AviarySettings
    private let new: NewDirectory
    private let copy: SupervisedImport
    private let lock: any DirectoryLock
    private var probe: ChildProcess?
    /// The locked data directory, between `hold` and `invalidate`.
    private var held: DataDirectory?
    private let fileSystem = RealFileSystem()

    private var path: FilePath { FilePath(settings.dataDirectory) }
    private var idPath: FilePath { new.migrationPath.appending("id") }

    init(_ options: HostOptions, host: String) async throws {
        self.options = options
        shell = HostShell(host: host, limit: options.limit)
        settings = try AviarySettings(options.aviaryConfig)
        new = NewDirectory(settings.dataDirectory, logDirectory: settings.logDirectory)
        copy = SupervisedImport(settings, limit: options.limit)
        guard access(settings.dataDirectory, F_OK) == 0 else {
            throw EngineError(
                .stopped, "\(settings.dataDirectory) does not exist; create it for the user that runs aviaryd")
        }
        for case let folder? in [settings.dataDirectory, settings.logDirectory]
        where access(folder + "/version-2", F_OK) == 0 {
            throw EngineError(.stopped, "\(folder) is ZooKeeper's; set a new dataDir or dataLogDir in Aviary's zoo.cfg")
        }
        try fileSystem.createDirectories(new.migrationPath)
        fileSystem.inheritOwner(at: new.migrationPath, from: FilePath(settings.dataDirectory))
        lock = try await Self.lock(new.migrationPath)
    }

    deinit { probe?.kill() }

    func perform(_ step: Step, _ request: AgentMessage) async throws -> AgentMessage {
        // The peers' probes need this one until all have answered.
        probe.take()?.kill()
        switch step {
        case .state: break
        case .prepare: try await prepare(zooKeeperPorts: request.values("client_port"))
        case .probePeers: try probePeers(portOffset: request["offset"])
        case .follow: try await copy.start(options, request)
        case .progress: return try await copy.ask("status")
        case .check:
            let hasSASL = settings.behavior[SecuritySettings.jaasKey] != "none"
            return try await copy.ask("check", ["frame": settings.behavior["jute.maxbuffer"] ?? "", "sasl": hasSASL])
        case .mark: return try await copy.ask("mark")
        case .rehearse: return try await copy.rehearse(request)
        case .plan, .cutOver:
            if step == .cutOver { try RehearsedServers(in: path).write(settings.servers) }
            return try await copy.ask("cutover", ["dry-run": step == .plan, "fenced": true], tails: request.body)
        case .start:
            held.take()?.release()
            if await status() == nil { try shell.run(options.startAviary) }
        case .ready: try await retrying(for: options.limit) { try await requireReady() }
        case .hold: try await hold()
        case .invalidate: try invalidate()
        }
        return try state()
    }

    private func invalidate() throws {
        guard let held = held.take() else { return }
        defer { held.release() }
        try new.invalidate(held)
    }

    private func state() throws -> AgentMessage {
        var contents = Contents.nothing
        var cluster = ""
        switch try DataDirectory.state(in: path, fileSystem) {
        case nil, .awaitingBootstrap: break
        case .restored: contents = .copy
        case .founded(let identity):
            contents = .cluster
            cluster = "\(identity.cluster.value)"
        }
        let id = String(decoding: (try? InputFile.bytes(of: idPath.string)) ?? [], as: UTF8.self)
        return AgentMessage(["contents": contents.rawValue, "copy": id, "id": settings.behavior["myid"] ?? ""])
            .adding("cluster", [cluster])
            .adding("dynamic_file", settings.values("dynamicConfigFile").map(resolvedPath))
            .adding("local_admin_port", settings.values("localAdminPort"))
            .adding("network", [network]).adding("server", settings.servers.map(\.text)).adding(
                "setting", settings.behavior.lines)
    }

    private func prepare(zooKeeperPorts: [String]) async throws {
        try ServiceUnit(startedBy: options.startAviary, shell)?.check(config: options.aviaryConfig, settings)
        if case .awaitingBootstrap? = try DataDirectory.state(in: path, fileSystem) {
            // Aviary was started too early, and has waited for its peers.
            do { held = try lockDirectory() } catch {
                throw EngineError(.stopped, "Aviary was started before the move; stop it: \(error)")
            }
            try invalidate()
        }
        do {
            try new.refuseContents()
        } catch {
            throw EngineError(
                .stopped,
                "\(path) or its log directory has other data; correct Aviary's zoo.cfg, or stop Aviary and move "
                    + "everything but myid away")
        }
        for (host, port) in settings.clientAddresses {
            try await PortCheck.requireFree(host: host, port: zooKeeperPorts.contains("\(port)") ? 0 : port)
        }
        try shell.check(options.startAviary)
        try shell.check(options.stopAviary)
        if try fileSystem.exists(idPath) { return }
        var random = SystemRandomNumberGenerator()
        let id = Array("\(Identifier128(using: &random))".utf8)
        try fileSystem.replaceFile(idPath, with: id.span.bytes)
        try fileSystem.syncDirectory(path)
    }

    private func lockDirectory() throws(EngineError) -> DataDirectory {
        try DataDirectory(
            path, logDirectory: settings.logDirectory.map { FilePath($0) }, fileSystem: fileSystem, access: .tool)
    }

    private func probePeers(portOffset: String) throws {
        let probe = try ChildProcess(settings.command + ["--log-level=notice", "--probe-peers=\(portOffset)"])
        self.probe = probe
        let end = ContinuousClock.now + options.limit
        while !probe.output.contains(PeerProbe.successMessage) {
            guard probe.wait(for: .milliseconds(25)) || .now > end else { continue }
            let remedy = portOffset == "0" ? "" : "; to test on other ports, change --port-offset"
            throw EngineError(.stopped, "the peer links do not work: \(probe.lastLines)\(remedy)")
        }
        guard portOffset != "0" else { return }
        for server in settings.servers.map(\.member) where !server.isWildcard {
            try PortCheck.requireRoute(host: server.host, port: server.peerPort)
        }
    }

    private func status() async -> ControlMessage? {
        try? await ControlClient.ask(ControlMessage(("command", "status")), in: path.string, within: options.limit)
    }

    private func requireReady() async throws {
        let status = await status()
        if status?["ready"] == "1" { return }
        let cause = status?["not_ready_detail"] ?? "it has exited, or waits for another server"
        throw EngineError(.stopped, "Aviary does not serve: \(cause); see the server logs")
    }

    /// Afterwards the directory's contents cannot change: either this agent has its lock, or an operator's import has.
    private func hold() async throws {
        copy.stop()
        let stop = Result { try shell.run(options.stopAviary) }
        try await retrying(for: options.limit) {
            // An import answers in order, so no cutover is in progress.
            if (try? await copy.ask("barrier")) != nil { return }
            do {
                held = try lockDirectory()
            } catch {
                _ = try stop.get()
                throw error
            }
        }
    }
}
