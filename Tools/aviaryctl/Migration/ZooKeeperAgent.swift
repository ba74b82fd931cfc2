import AviaryClient
import ConfigurationParser
import CoreTypes
import PosixIO
import ReplicaEngine
import SystemPackage
import ZooKeeperMigration
import ZooKeeperServer

/// Checks, fences, stops and restarts one ZooKeeper server.
final class ZooKeeperAgent: MigrationAgent {
    enum Step: String { case state, describe, liveTail, stop, tail, restart, forget }

    static let role = "ZooKeeper"

    private let options: HostOptions
    private let shell: HostShell
    private let source: ZooKeeperSource
    private let files: ZooKeeperDirectory
    private let lock: any DirectoryLock
    private var isRestarted = false
    /// Set from a successful stop command until the server has been seen to end. It has the process, if that is visible.
    private var ending: (process: String?, isWaitedFor: Bool)?

    /// An observer need not log, and no quorum counts its tail.
    private var isObserver: Bool { (try? source.configuration.ownEntry())?.member.isObserver == true }
    private var fence: ZooKeeperFence { ZooKeeperFence(in: files) }

    init(_ options: HostOptions, host: String) async throws {
        self.options = options
        shell = HostShell(host: host, limit: options.limit)
        source = try ZooKeeperSource(options.zookeeperConfig, options.zooKeeper)
        files = try source.directory(isVerified: true)
        lock = try await Self.lock(files.logs.followingLink())
    }

    func perform(_ step: Step, _ request: AgentMessage) async throws -> AgentMessage {
        switch step {
        case .state:
            let (state, copies) = try fence.read()
            return AgentMessage(["fence": state.rawValue, "file": fence.name]).adding("copy", copies)
        case .describe: return try await describe()
        case .liveTail where isObserver, .tail where isObserver: break
        case .liveTail:
            let tail = try await source.liveTail(from: request.head.zxid, reported: try servingStatus().zxid)
            return AgentMessage(body: tail.encoded)
        case .stop: try await stop(copies: request.values("copy"), run: request["run"])
        case .tail:
            let tail = try ZooKeeperTail(of: files, isStandalone: source.isStandalone, from: request.head.zxid)
            return AgentMessage(body: try source.labelled(tail).encoded)
        case .restart: try await restart(run: request["run"])
        case .forget:
            _ = try await retrying(for: options.limit) { try servingStatus() }
            try fence.forget()
        }
        return AgentMessage()
    }

    private func stop(copies: [String], run: String) async throws {
        let original = source.process?.id
        try fence.begin(copies: copies)
        try shell.run(options.stopZookeeper)
        ending = (original, isWaitedFor: false)
        if let original { try fence.begin(copies: copies, ending: (run, original)) }
        try await awaitEnd(of: original, within: options.limit)
        try await retrying(for: options.limit) {
            try fence.place(copies: copies)
            do {
                try await retrying(for: .milliseconds(500)) {
                    try source.requireOwnServerStopped(isProcessVisible: original != nil)
                }
            } catch {
                // A supervisor has restarted the server, perhaps before the fence was there.
                _ = try? shell.run(options.stopZookeeper)
                throw error
            }
            guard try fence.read().state == .fenced else { throw EngineError(.stopped, "the fence was deleted") }
        }
    }

    private func awaitEnd(of process: String?, within limit: Duration) async throws {
        try await retrying(for: limit) {
            guard let process else { return try source.requireOwnServerStopped() }
            if source.process?.id == process { throw ZooKeeperSource.running("as process \(process)") }
        }
        ending = nil
    }

    private func restart(run: String) async throws {
        if try isRestarted || fence.read().state == .absent { return }
        // A server that is about to end would pass for the restarted one.
        if ending == nil, let process = try fence.endingProcess(in: run) { ending = (process, isWaitedFor: false) }
        if let (process, isWaitedFor) = ending {
            ending?.isWaitedFor = true
            try? await awaitEnd(of: process, within: isWaitedFor ? .milliseconds(100) : options.limit)
            guard ending == nil else {
                throw EngineError(
                    .stopped,
                    "ZooKeeper has not ended, although its stop command has succeeded; once it has ended, or if you know "
                        + "that it will keep running, repeat this command")
            }
        }
        try fence.lift()
        // The stop may have failed, or have only disabled the service.
        do { try shell.run(options.startZookeeper) } catch { if source.ownStatus == nil { throw error } }
        isRestarted = true
    }

    private func servingStatus() throws -> ZooKeeperStatus {
        let status = source.ownStatus
        if let status, status.isServing { return status }
        let address = try source.ownAddress().map { "\($0)" } ?? "any client port"
        throw EngineError(
            .stopped,
            "ZooKeeper does not serve at \(address); "
                + (status == nil ? "start it, or pass --zookeeper-address" : "wait for its election, or see its log"))
    }

    private func describe() async throws -> AgentMessage {
        let status = try servingStatus()
        try source.requireMode(of: status)
        if !isObserver {
            _ = try await source.liveTail(from: status.zxid, reported: status.zxid)
            // Only a log shows that this is the directory in which the fence takes effect.
            try source.directory().requireLogs()
        }
        _ = try source.openOwnAddresses(isProcessVisible: false)
        let unseen =
            "the JVM flags are unknown, because ZooKeeper's process is not visible; run as root on its host, or pass "
            + "them with -D"
        try fence.rehearse()
        try shell.check(options.stopZookeeper)
        try shell.check(options.startZookeeper)
        let configuration = try source.reread(version: status.version).configuration
        let own = try configuration.ownEntry()
        let settings = configuration.clientSettings(of: own)
        return AgentMessage([
            "id": own?.member.id.description ?? "", "mode": status.mode ?? "", "zxid": status.zxid.rawValue,
            "version": status.version.map { "\($0)" }.joined(separator: "."),
            "quorum_tls": try configuration.quorumTLS() != nil, "network": network,
        ])
        .adding(
            "client_port", [options.zooKeeper.address?.port].compactMap(\.self) + settings.clientEndpoints.map(\.port)
        )
        .adding("peer_port", [own?.member.peerPort, own?.electionPort].compactMap(\.self))
        .adding("dynamic_file", [configuration.dynamicFile].compactMap(\.self).map(resolvedPath))
        .adding("admin_port", [configuration.remoteAdminPort].compactMap(\.self))
        .adding("server", configuration.servers.map(\.text))
        .adding("timing", ["tickTime=\(settings.tickTimeMilliseconds)", "initLimit=\(settings.initLimit)"])
        .adding("timing", ["syncLimit=\(settings.syncLimit)"])
        .adding("setting", configuration.behavior.lines)
        .adding("problem", configuration.problems)
        .adding("problem", source.process == nil && options.zooKeeper.properties.isEmpty ? [unseen] : [])
    }
}
