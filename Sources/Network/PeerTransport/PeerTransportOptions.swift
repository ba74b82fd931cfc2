internal import Clustering
internal import CoreTypes
package import NIOCore
package import PosixIO

/// What a transport waits for and how much it holds. The defaults are those of `Limits`; tests use smaller ones.
package struct PeerTransportOptions: Sendable {
    /// From a connection to the end of its handshake.
    package var handshakeMillisecondsMax = Limits.peerHandshakeMillisecondsMax
    /// Accepted connections that have not proved who they are.
    package var unprovenConnectionCountMax = Limits.unprovenConnectionCountMax
    /// Bytes that wait to be sent to one peer.
    package var queueByteCountMax = Limits.peerQueueByteCountMax
    /// Between a connection that failed and the next attempt: the first time, doubled each further time.
    package var redialMillisecondsMin = 20
    /// The most of that.
    package var redialMillisecondsMax = 1_000
    /// After this long, an attempt to connect has failed, the look-up of a name not counted; and as long must a connection
    /// last to start again at the shortest wait.
    package var connectMillisecondsMax = 1_000
    /// What was sent and is not acknowledged by the other side's kernel for this long ends the connection.
    package var unacknowledgedMillisecondsMax = 4_000
    /// How quickly bodies must follow each other for one that nobody waits for to be kept back for the next.
    package var unhurriedMicroseconds = 1_000
    /// How long what is kept back waits for something else to take it along. It spans many commands: to set an alarm takes a
    /// virtual machine 20 us, and it rings whether it is still needed or not.
    package var laterMicroseconds = 5_000

    /// Gives the addresses of a name; blocks.
    package var lookUp: @Sendable (String) throws -> [HostAddress] = { try HostAddress.lookUp($0) }

    package init() {}
}

/// Why a transport does not start.
package enum PeerTransportError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Replicas that do not share a secret may only talk on one machine.
    case secretNeeded(address: String)
    case secretTooShort(byteCount: Int, least: Int)
    /// The own replica's number is none, or stands among its peers.
    case ownNumber
    case isRunning

    package var description: String {
        switch self {
        case .secretNeeded(let address):
            "\(address) is not a loopback address, and the replicas share no secret: anybody who reaches the port "
                + "could pass for one of them. Give all replicas the same secret file."
        case .secretTooShort(let byteCount, let least):
            "the replicas' secret has \(byteCount) bytes, fewer than \(least)"
        case .ownNumber: "a replica's own number must be 1 to 254, and not that of another replica"
        case .isRunning: "the transport was started before"
        }
    }
}

extension PeerAddress {
    /// The address itself, when it is one and not a name.
    var literal: SocketAddress? { try? SocketAddress(ipAddress: host, port: port) }
}

extension SocketAddress {
    /// An address of this machine alone.
    package var isLoopback: Bool { ipAddress.flatMap { HostAddress($0) }?.isLoopback ?? false }
}
