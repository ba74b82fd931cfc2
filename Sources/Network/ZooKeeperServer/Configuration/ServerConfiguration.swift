import CoreTypes
package import Gateway
internal import TLS

/// The settings for serving clients.
package struct ServerConfiguration: Sendable, Equatable {
    /// The address to listen on. The default is loopback, so exposing the server to a network is an explicit choice.
    package var clientAddress = "127.0.0.1"
    /// The plain client port; 0 picks a free port.
    package var clientPort = 2181
    /// False if the server listens only on `SecuritySettings.securePort`.
    package var hasPlainPort = true
    package var security = SecuritySettings()
    /// Connections that may wait to be accepted.
    package var listenBacklog = 4_096
    /// The unit of the default session timeout bounds.
    package var tickTimeMilliseconds = 3_000
    /// The minimum session timeout; nil means twice `tickTime`.
    package var sessionTimeoutMillisecondsMin: Int?
    /// The maximum session timeout; nil means twenty times `tickTime`.
    package var sessionTimeoutMillisecondsMax: Int?
    /// The maximum number of connections from one client address; 0 means no limit.
    package var connectionsPerAddressMax = Limits.connectionsPerAddressDefault
    /// The maximum number of client connections in total.
    package var connectionCountMax = Limits.connectionCountMax
    /// The maximum size of a request.
    package var frameByteCountMax = Limits.frameByteCountDefault
    /// With this many writes in flight, a connection that has one waits for its reply before its next request. If nil,
    /// only the per-connection limit and the engine's backpressure apply.
    package var outstandingRequestCountMax: Int?
    /// With this many outstanding requests on a connection, the server stops reading from it.
    package var outstandingRequestsPerConnectionMax = Limits.outstandingRequestsPerConnectionMax
    package var rateLimits = RateLimitSettings()
    /// The response time from which a request is logged; 0 logs none.
    package var slowRequestMilliseconds = 500
    /// Whether heavy clients are slowed down after they have delayed a write; see `Backoff`.
    package var usesBackoff = true
    /// The maximum number of bytes that a client may leave unread before the server drops its connection.
    package var unreadReplyByteCountMax = Limits.unreadReplyByteCountMax
    /// The number of event loops for client sockets, in addition to the engine's.
    package var clientLoopCount = ClientLoops.usualCount
    /// Watches that one connection may hold.
    package var watchesPerConnectionMax = Limits.watchesPerConnectionMax
    /// How long a connection may exist without a session.
    package var connectTimeoutMilliseconds = 10_000
    /// Which four-letter words are answered.
    package var fourLetterWords = FourLetterWordSet.standard
    /// Shown by `conf` and `envi`.
    package var dataDirectory = ""
    /// Shown by `conf`.
    package var logDirectory = ""
    /// `initLimit` and `syncLimit`, in ticks. They are only shown by `conf`.
    package var initLimit = 10
    package var syncLimit = 5
    /// The N of this server's `server.N` line; 0 if it is standalone. Shown by `conf`.
    package var serverNumber = 0
    /// The admin port, for probes, monitoring and browsers; nil if it is disabled.
    package var administration: HTTPEndpoint?
    /// Ports that serve only `/metrics`.
    package var metrics: [HTTPEndpoint] = []

    /// `admin.snapshot.enabled`: whether the admin port serves snapshots to administrators.
    package var isSnapshotCommandEnabled = true
    /// Whether reads see every previously acknowledged write by default. A session can override this.
    package var readsAreLinearizable = false
    /// `readonlymode.enabled`: whether a server without a quorum serves read-only clients.
    package var allowsReadOnlyMode = false
    /// Whether `reconfig` is answered.
    package var isReconfigurable = false
    /// The minimum number of voters after a `reconfig`.
    package var voterCountMin = 2
    /// Whether the audit log is enabled.
    package var isAudited = false

    /// The host and process details that `envi` shows after the version. The program that starts the server supplies
    /// them.
    package var environment: [EnvironmentEntry] = []

    /// One line of `envi`.
    package struct EnvironmentEntry: Sendable, Equatable {
        package var key: String
        package var value: String

        package init(_ key: String, _ value: String) {
            self.key = key
            self.value = value
        }
    }

    /// The valid range of `frameByteCountMax`.
    package static let frameByteCountRange = 1_024...Limits.frameByteCountCeiling

    package init() {}

    package typealias ClientEndpoint = (address: String, port: Int, isSecure: Bool)

    package var clientEndpoints: [ClientEndpoint] {
        (hasPlainPort ? [(clientAddress, clientPort, false)] : [])
            + (security.securePort.map { [(security.secureAddress ?? clientAddress, $0, true)] } ?? [])
    }

    /// Whether the client ports serve unauthenticated clients. If they do not, the HTTP pages and commands also deny
    /// access to znodes, even where an ACL grants it to `world:anyone`.
    var allowsUnauthenticated: Bool {
        !security.requiresLogin && (hasPlainPort || security.clientTLS?.clientCertificate != .need)
    }

    /// The range of session timeouts that the server grants.
    package var sessionTimeoutMilliseconds: ClosedRange<Int> {
        let lowest = sessionTimeoutMillisecondsMin ?? 2 * tickTimeMilliseconds
        return lowest...max(lowest, sessionTimeoutMillisecondsMax ?? 20 * tickTimeMilliseconds)
    }
}
