import CoreTypes
import Logging
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Logs sessions, slow requests and rate-limited clients. Each message has its own limit per minute.
final class ClientLog {
    private var openings = LogRateLimiter(countPerPeriod: 20)
    private var expiries = LogRateLimiter(countPerPeriod: 20)
    private var slowRequests = LogRateLimiter(countPerPeriod: 20)
    private var delays = LogRateLimiter()

    func opened(_ connection: ClientConnection) {
        guard let suppressed = openings.admit(at: connection.server.now) else { return }
        let details: Logger.Metadata = ["timeout_ms": "\(connection.machine.timeoutMilliseconds)"]
        write(.info, "session opened", details, connection, suppressed)
    }

    func expired(_ event: SessionEvent, _ server: ZooKeeperServer) {
        guard let suppressed = expiries.admit(at: server.now) else { return }
        var metadata: Logger.Metadata = [
            "session": "\(hexadecimal(event.session))", "timeout_ms": "\(event.timeoutMilliseconds)",
            "server": "\(server.serverID(of: event.attachment.replica))",
        ]
        if suppressed > 0 { metadata["suppressed"] = "\(suppressed)" }
        server.logger.info("session expired", metadata: metadata)
    }

    func slow(_ operation: OpCode, path: RawSpan, byteCount: Int, nanoseconds: Int64, _ connection: ClientConnection) {
        connection.server.statistics.slowRequests += 1
        guard let suppressed = slowRequests.admit(at: connection.server.now) else { return }
        let details: Logger.Metadata = [
            "operation": "\(operation.shortName)", "path": .string(ClientNames.text([UInt8](copying: path))),
            "bytes": "\(byteCount)", "ms": "\(nanoseconds / 1_000_000)",
        ]
        write(.notice, "slow request", details, connection, suppressed)
    }

    func rateLimited(_ connection: ClientConnection) {
        connection.server.statistics.rateLimitDelays += 1
        guard let suppressed = delays.admit(at: connection.server.now) else { return }
        write(.notice, "client delayed by a rate limit", [:], connection, suppressed)
    }

    private func write(
        _ level: Logger.Level, _ message: Logger.Message, _ details: Logger.Metadata, _ connection: ClientConnection,
        _ suppressed: Int
    ) {
        var metadata = details
        metadata["session"] = "\(hexadecimal(connection.machine.session))"
        metadata["client"] = "\(connection.endpoint)"
        if !connection.identities.proven.isEmpty { metadata["user"] = "\(ClientNames.of(connection).userList)" }
        if suppressed > 0 { metadata["suppressed"] = "\(suppressed)" }
        connection.server.logger.log(level: level, message, metadata: metadata)
    }
}
