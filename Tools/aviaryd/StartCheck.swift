import ConfigurationParser
import DurableLog
import Glibc
import Logging
import NIOCore
import NIOPosix
import ReplicaEngine
import SystemPackage
import ZooKeeperServer

/// `aviaryd --check`: the checks of a start that need neither the data nor the client ports.
struct StartCheck {
    let settings: Settings
    let logger: Logger

    /// - Parameter peerPortOffset: if set, probes the peer links until standard input closes.
    func run(peerPortOffset: Int?) async throws {
        if let peerPortOffset { return try await probePeers(portOffset: peerPortOffset) }
        for warning in settings.warnings.map(\.description) + settings.protection.warnings {
            logger.warning("\(warning)")
        }
        let written = [
            settings.dataDirectory, settings.engine.logDirectory, settings.engine.log.archive?.string,
            settings.server.security.auditPath,
        ]
        for case let path? in written { try requireWritable(path) }
        // Other data is no obstacle here, because a migration checks a directory that still holds ZooKeeper's.
        if let refusal = settings.firstStartPlan?.refusal, refusal.obstacle == .noTree {
            throw StartFailure(refusal.error)
        }
        print("dataDir=\(settings.dataDirectory)")
        if let path = settings.engine.logDirectory { print("dataLogDir=\(path)") }
        if let cluster = settings.cluster {
            print("myid=\(cluster.ownID)")
            if let path = cluster.listPath { print("dynamicConfigFile=\(path)") }
            for entry in cluster.servers?.servers ?? [] { print(entry.text) }
        }
        print("aviary.zookeeperSessionPasswords=\(settings.engine.derivesSessionPasswords)")
        if settings.isAdminPortLocalByDefault, let port = settings.server.administration?.port {
            print("localAdminPort=\(port)")
        }
        for case let path? in written { print("writes=\(path)") }
        for endpoint in settings.server.clientEndpoints { print("listen=\(endpoint.address):\(endpoint.port)") }
        for line in ClientBehavior(settings.server, enforcesQuotas: settings.engine.enforcesQuotas).lines {
            print(line)
        }
        if let text = settings.checkFailure { throw StartFailure(.configuration, text) }
    }

    /// A missing path needs a writable ancestor.
    private func requireWritable(_ path: String) throws(StartFailure) {
        var existing = FilePath(".").pushing(FilePath(path))
        while access(existing.string, W_OK) != 0 {
            let cause = Errno(rawValue: errno)
            if cause == .noSuchFileOrDirectory, existing.removeLastComponent() { continue }
            throw StartFailure(
                .directory, "\(path): user \(geteuid()) cannot write there: \(cause); create it, and change its owner")
        }
    }

    private func probePeers(portOffset: Int) async throws {
        guard let cluster = settings.cluster else { return }
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        do {
            let probe = try await PeerProbe.start(
                cluster, protection: settings.protection, portOffset: portOffset, on: loop, logger: logger)
            var byte: UInt8 = 0
            _ = try? withUnsafeMutableBytes(of: &byte) { try FileDescriptor.standardInput.read(into: $0) }
            // The probe must not be released outside its event loop.
            withExtendedLifetime(probe) { _exit(0) }
        } catch {
            throw StartFailure(.unavailable, "\(error)")
        }
    }
}
