import Logging
import NIOCore
import NIOPosix
import PeerTransport
import PosixIO
import ReplicaEngine
import SystemPackage
import ZooKeeperServer

/// Runs the server until its task is cancelled or its replica fails.
struct ServerService {
    let settings: Settings
    let logger: Logger
    let reread: LiveSettings.Source
    let manager = ServiceManager()

    /// Returns after a requested shutdown, when the data is checkpointed and marked clean.
    ///
    /// - Throws: `StartFailure` if the server cannot start, or if its replica stops because of a failure.
    func run() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let reports = manager?.start(on: group.next())
        let outcome: Result<Void, any Error>
        do {
            try await serveUnlessMember(on: group.next())
            outcome = .success(())
        } catch {
            outcome = .failure(error)
        }
        reports?.cancel()
        try await group.shutdownGracefully()
        try outcome.get()
    }

    /// Runs the server, but throws if a member of an existing cluster connects to it although the configuration lists
    /// only this server. This server then belongs to that cluster and has lost its data, so it would serve a second,
    /// empty tree.
    private func serveUnlessMember(on eventLoop: any EventLoop) async throws {
        let directory = FilePath(settings.dataDirectory)
        // The bootstrap precedes the engine's own check, and would offer this tree to the peers.
        let marker = DirectoryMarker.secondTree
        if marker.isRecorded(in: directory, RealFileSystem()), let refusal = marker.refusal(in: directory) {
            throw StartFailure(refusal)
        }
        if let refusal = RehearsedServers(in: directory).refusal(of: settings.cluster?.servers?.servers ?? []) {
            throw StartFailure(.configuration, refusal)
        }
        do {
            try await awaitOwnHost(on: eventLoop)
        } catch is CancellationError {
            return logger.info("stopped before the server's host name resolved")
        }
        guard let watch = await watchForFormerCluster(on: eventLoop) else {
            return try await serve(on: eventLoop, watch: nil)
        }
        do {
            if let reason = await watch.awaitContact() { throw StartFailure(.configuration, reason) }
            if settings.cluster != nil { await watch.releasePort() }
            try await serve(on: eventLoop, watch: watch)
        } catch {
            await watch.stop()
            throw error
        }
        await watch.stop()
        guard let reason = try await watch.contact.get() else { return }
        do throws(FileError) { try marker.record(reason, in: directory, RealFileSystem()) } catch {
            throw StartFailure(
                .configuration,
                "\(reason); do not restart the server before that, because the file second-tree could not be written: \(error)"
            )
        }
        throw StartFailure(.configuration, reason)
    }

    private var mayHaveFormerCluster: Bool {
        guard settings.onlyServer != nil else { return false }
        switch try? DataDirectory.state(in: FilePath(settings.dataDirectory), RealFileSystem()) {
        case .founded, .restored: return false
        case .awaitingBootstrap, nil: return true
        }
    }

    /// Waits until a cluster member's host name resolves to this machine, if the client port, an HTTP port or the watch
    /// for a former cluster needs it. Otherwise only the peer transport waits, and probes are answered meanwhile.
    private func awaitOwnHost(on eventLoop: any EventLoop) async throws {
        guard let cluster = settings.cluster, let host = settings.ownHost,
            settings.servesOnOwnHost || mayHaveFormerCluster && cluster.members.first?.host == host
        else { return }
        let patience = ListenPatience.forName(retryCount: cluster.listenRetryCount)
        for failedCount in 1... {
            do {
                return try await ServerBootstrap(group: eventLoop).bind(host: host, port: 0).get().close().get()
            } catch {
                let reason = socketErrorText(error)
                guard patience.retries(host, after: error, failedCount: failedCount) else {
                    throw StartFailure(
                        .unavailable, "cannot listen on \(host): \(reason); correct this server's server.N line")
                }
                if failedCount % 60 == 1 {
                    logger.warning(
                        "cannot listen yet; retrying every second",
                        metadata: ["address": "\(host)", "reason": "\(reason)"])
                }
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// Starts listening for members of a cluster that this server may have belonged to before it lost its data. Returns
    /// nil unless the data directory is empty, the configuration has a single `server.N` line, and listening succeeds.
    private func watchForFormerCluster(on eventLoop: any EventLoop) async -> FormerClusterWatch? {
        guard let own = settings.onlyServer, mayHaveFormerCluster else { return nil }
        do {
            let watch = try await FormerClusterWatch.start(
                settings.cluster?.members.first ?? own.member, secret: own.secret, protection: settings.protection,
                on: eventLoop)
            logger.info("the data directory is empty: listening briefly for members of an existing cluster")
            return watch
        } catch {
            logger.info(
                "cannot check for members of an existing cluster", metadata: ["reason": "\(socketErrorText(error))"])
            return nil
        }
    }

    private func serve(on eventLoop: any EventLoop, watch: FormerClusterWatch?) async throws {
        let server: RunningServer
        do {
            server = try await start(on: eventLoop)
        } catch is CancellationError {
            return logger.info("stopped before the cluster was bootstrapped")
        }
        if let watch { server.endWait(onContactWith: watch) }
        manager?.noteServing(server)
        let reason = try await waitForEnd(of: server)
        manager?.noteStopping()
        do {
            try await server.stop()
        } catch let error as EngineError {
            // If the replica had already stopped because of a failure, `stop` throws that same failure, which is
            // reported below. Throw here only if the shutdown itself failed.
            if reason == nil { throw StartFailure(error) }
        }
        if let reason { throw StartFailure(.disk, "the replica stopped: \(reason)") }
        logger.info("stopped cleanly")
    }

    private func start(on eventLoop: any EventLoop) async throws -> RunningServer {
        do {
            let server = try await RunningServer.start(
                configuration: settings.server, protection: settings.protection, cluster: try cluster(), on: eventLoop,
                logger: logger, reread: reread,
                openEngine: { [settings, manager] replication, wake in
                    manager?.noteOpening()
                    var options = settings.engine
                    options.cluster = replication
                    return try ReplicaEngine.open(
                        directory: settings.dataDirectory, options: options, onProgress: wake)
                })
            try await announce(server)
            return server
        } catch let error as EngineError {
            throw StartFailure(error)
        } catch let error as SecurePortError {
            throw StartFailure(.unavailable, "\(error); choose another secureClientPort or secureClientPortAddress")
        } catch let error as IOError {
            throw StartFailure(.unavailable, unavailable(socketErrorText(error)))
        } catch let error as NIOConnectionError {
            throw StartFailure(.unavailable, unavailable(socketErrorText(error)))
        } catch let error as PeerTransportError {
            guard case .cannotListen = error else { throw error }
            throw StartFailure(.unavailable, "\(error); free that port, or correct this server's server.N line")
        }
    }

    /// The cluster settings and the state of the data directory; nil for a standalone server.
    private func cluster() throws(EngineError) -> (settings: ClusterSettings, state: DirectoryState)? {
        guard let cluster = settings.cluster else { return nil }
        let state = try DataDirectory.prepareMember(
            cluster.ownReplica, serverID: cluster.ownID, directory: settings.dataDirectory,
            logDirectory: settings.engine.logDirectory)
        return (cluster, state)
    }

    private func unavailable(_ cause: String) -> String {
        let place = "\(settings.server.clientAddress):\(settings.server.clientPort)"
        let isInUse = cause.contains("in use")
        return isInUse
            ? "\(place) is in use by another process; stop that process, or choose another port with --client-port"
            : "cannot listen on \(place): \(cause); choose an address of this machine with --client-address"
    }

    /// - Returns: the failure that stopped the replica; nil if the process was asked to stop.
    private func waitForEnd(of server: RunningServer) async throws -> String? {
        try await withTaskCancellationHandler {
            try await server.waitForEnd()
        } onCancel: {
            server.endWait()
        }
    }

    /// Logs the startup warnings and a one-line summary.
    private func announce(_ server: RunningServer) async throws {
        let summary = try await server.startSummary()
        if summary.isUnsafeNoSync {
            logger.warning(
                "UNSAFE: writes are acknowledged before they are synced (--unsafe-no-sync); a crash can lose them")
        }
        for notice in summary.notices { logger.warning("\(notice)") }
        let places =
            server.addresses.map {
                "\($0.ipAddress == "::" ? HostAddress.wildcard : $0.ipAddress ?? ""):\($0.port ?? 0)"
            }
            .joined(separator: " and ")
            + (settings.server.security.securePort == nil ? "" : " (TLS)")
        let sync = summary.syncMicroseconds.map { "sync takes \($0) us" } ?? "sync was not measured"
        logger.info(
            """
            serving \(summary.dataDirectory) on \(places): log mode \(summary.logMode), \(sync); \(summary.znodeCount) znodes; \
            replay of \(summary.replayedSlotCount) slots took \(milliseconds(summary.replayMicroseconds)) ms, \
            opening \(milliseconds(summary.openMicroseconds)) ms
            """)
    }

    private func milliseconds(_ microseconds: UInt64) -> String {
        "\(microseconds / 1_000).\(microseconds / 100 % 10)"
    }
}
