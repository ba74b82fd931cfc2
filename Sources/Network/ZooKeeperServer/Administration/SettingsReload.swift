import ControlSocket
import Gateway
import Logging
import NIOCore
import ReplicaEngine

/// A configuration that was read again while the server runs.
package struct LiveSettings: Sendable {
    /// Called on another thread.
    package typealias Source = @Sendable () throws -> LiveSettings

    package struct Invalid: Error, CustomStringConvertible {
        package let description: String

        package init(_ description: String) { self.description = description }
    }

    let server: ServerConfiguration
    let secret: PeerSecret?
    let warnings: [ConfigurationNote]
    /// The keys whose values differ from those at the start.
    package var changedKeys: [String] = []
    /// See `ClusterSettings.foundsAlone`.
    package var foundsAlone = true

    package init(_ server: ServerConfiguration, secret: PeerSecret?, warnings: [ConfigurationNote]) {
        (self.server, self.secret, self.warnings) = (server, secret, warnings)
    }
}

/// The `reload` command: applies all of the rate limits, connection limits and peer secrets, or none.
final class SettingsReload {
    private let source: LiveSettings.Source
    private let peers: ClusterPeers?
    private var secret: PeerSecret?
    private var last: BackgroundResult<LiveSettings>?

    init(_ source: @escaping LiveSettings.Source, _ peers: ClusterPeers?, secret: PeerSecret?) {
        (self.source, self.peers, self.secret) = (source, peers, secret)
    }

    func run(on server: ZooKeeperServer) -> EventLoopFuture<ControlMessage> {
        if let last, last.result == nil {
            return server.eventLoop.makeSucceededFuture(
                .failure("another reload is still reading its files; try again"))
        }
        let reading = BackgroundResult(source)
        last = reading
        return server.wait(nanoseconds: 30_000_000_000) { reading.result != nil }.assumeIsolated().map { [self] in
            do {
                guard let result = reading.result else {
                    throw LiveSettings.Invalid("reading the configuration timed out; check its file system and DNS")
                }
                return try apply(result.get(), to: server)
            } catch {
                return ControlMessage.failure("nothing was reloaded: \("\(error)".prefix(4_096))")
            }
        }.nonisolated()
    }

    private func apply(_ new: LiveSettings, to server: ZooKeeperServer) throws -> ControlMessage {
        guard (new.secret == nil) == (secret == nil) else {
            throw LiveSettings.Invalid("aviary.peerSecretFile was added or removed; restart the server instead")
        }
        if let old = secret, let new = new.secret, !server.engine.connectedReplicas.isEmpty,
            old.bytes != new.bytes, new.bytes != old.acceptedBytes || old.bytes != new.acceptedBytes
        {
            throw LiveSettings.Invalid(
                "the new peer secret would cut this server off; on all servers, first add it as "
                    + "aviary.acceptedPeerSecretFile, then swap the two secrets, then remove the old one")
        }
        var changed: [String] = []
        var pending = new.changedKeys.filter {
            !["aviary.peerSecretFile", "aviary.acceptedPeerSecretFile"].contains($0)
        }
        func adopt(_ name: String, _ key: WritableKeyPath<ServerConfiguration, some Equatable>, aliases: [String] = [])
        {
            pending.removeAll { $0 == name || $0.hasPrefix(name + ".") || aliases.contains($0) }
            guard server.configuration[keyPath: key] != new.server[keyPath: key] else { return }
            server.configuration[keyPath: key] = new.server[keyPath: key]
            changed.append(name)
        }
        adopt("aviary.rateLimit", \.rateLimits)
        adopt("maxCnxns", \.connectionCountMax)
        adopt("maxClientCnxns", \.connectionsPerAddressMax)
        adopt(
            "aviary.maxUnauthenticated", \.security.unauthenticatedCountMax,
            aliases: ["outstandingHandshake.limit", "netty.server.outstandingHandshake.limit"])
        adopt(
            "aviary.maxUnauthenticatedPerAddress", \.security.unauthenticatedPerAddressMax)
        server.gateway.setRateLimits(new.server.rateLimits)
        server.pinClientsOverLimits()
        server.admissionControl.setLimits(new.server.security)
        if new.secret?.bytes != secret?.bytes { changed.append("aviary.peerSecretFile") }
        if new.secret?.acceptedBytes != secret?.acceptedBytes { changed.append("aviary.acceptedPeerSecretFile") }
        secret = new.secret
        if let secret { peers?.setSecret(secret) }
        server.logger.notice("configuration reloaded", metadata: ["changed": "\(changed.joined(separator: ","))"])
        if !pending.isEmpty {
            server.logger.warning(
                "changed settings need a restart", metadata: ["keys": "\(pending.joined(separator: ","))"])
        }
        let restarts = pending.prefix(200).map { ("restart", String($0.prefix(100))) }
        let warnings = new.warnings.prefix(40).map {
            ("warning", String($0.description.split(separator: "; known keys:")[0].prefix(300)))
        }
        return ControlMessage(changed.map { ("changed", $0) } + restarts + warnings)
    }
}
