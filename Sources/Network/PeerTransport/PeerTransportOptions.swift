internal import Clustering
internal import CoreTypes
package import NIOCore
package import PosixIO

/// A transport's timeouts and limits. Tests override the defaults.
package struct PeerTransportOptions: Sendable {
    /// The time allowed from connecting to completing the handshake.
    package var handshakeMillisecondsMax = Limits.peerHandshakeMillisecondsMax
    /// The maximum number of incoming connections that have not authenticated.
    package var unauthenticatedPeerCountMax = Limits.unauthenticatedPeerCountMax
    /// The maximum number of bytes queued for one peer.
    package var queueByteCountMax = Limits.peerQueueByteCountMax
    /// The initial delay before reconnecting. It doubles with each failed attempt.
    package var redialMillisecondsMin = 20
    /// The maximum delay before reconnecting.
    package var redialMillisecondsMax = 1_000
    /// The timeout of a connection attempt, excluding the DNS lookup. A connection that lasts this long also resets the
    /// reconnect delay.
    package var connectMillisecondsMax = 1_000
    /// The connection is closed if sent data stays unacknowledged by the peer's kernel for this long.
    package var unacknowledgedMillisecondsMax = 4_000
    /// A connection counts as busy while flushes are less than this far apart; see `sendUnhurried`.
    package var unhurriedMicroseconds = 1_000
    /// How long a message from `sendLater` waits for another write to the same peer before a timer sends it. The delay
    /// is long enough to cover many commands with one timer, because setting a timer costs 20 us in a virtual machine,
    /// and the timer fires even if it is no longer needed.
    package var laterMicroseconds = 5_000

    /// How long to keep trying to listen.
    package var listenPatience = ListenPatience.forName(retryCount: 0)

    /// Resolves a host name. It blocks.
    package var lookUp: @Sendable (String) throws -> [HostAddress] = { try HostAddress.lookUp($0) }

    package init() {}
}

/// The reason why a transport cannot start.
package enum PeerTransportError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Without a shared secret, replicas may use only loopback addresses.
    case secretNeeded(address: String)
    case secretTooShort(byteCount: Int, least: Int)
    /// This replica's ID is 0 or is also listed as a peer, or a peer's ID is 0.
    case ownNumber
    case isRunning
    case cannotListen(address: String, reason: String)

    package var description: String {
        switch self {
        case .secretNeeded(let address):
            "\(address) is not a loopback address, and the servers have no shared secret: any host that reaches "
                + "the port could impersonate a server. Give all servers the same secret file."
        case .secretTooShort(let byteCount, let least):
            "the shared secret is too short: it has \(byteCount) bytes, and at least \(least) are required"
        case .ownNumber: "invalid server ID: it must differ from the IDs of all other servers"
        case .isRunning: "the peer transport was already started"
        case .cannotListen(let address, let reason): "cannot listen for peers on \(address): \(reason)"
        }
    }
}

extension PeerAddress {
    /// The socket address if the host is an IP address, or nil if it is a host name.
    var literal: SocketAddress? { try? SocketAddress(ipAddress: host, port: port) }
}

extension SocketAddress {
    package var isLoopback: Bool { ipAddress.flatMap { HostAddress($0) }?.isLoopback ?? false }
}
