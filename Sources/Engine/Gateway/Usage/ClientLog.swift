internal import CoreTypes
internal import Logging
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Logs sessions, slow and failed requests, and rate-limited clients. Each message has its own limit per minute.
final class ClientLog {
    private var openings = LogRateLimiter(countPerPeriod: 20)
    private var expiries = LogRateLimiter(countPerPeriod: 20)
    private var slowRequests = LogRateLimiter(countPerPeriod: 20)
    private var delays = LogRateLimiter()
    private var refusedWrites = LogRateLimiter()
    private var refusedChanges = LogRateLimiter()
    private var faults = LogRateLimiter()
    private let logger: Logger

    init(_ logger: Logger) { self.logger = logger }

    func opened(_ connection: Connection) {
        guard let suppressed = openings.admit(at: connection.gateway.now) else { return }
        let details: Logger.Metadata = ["timeout_ms": "\(connection.timeoutMilliseconds)"]
        write(.info, "session opened", details, connection, suppressed)
    }

    func expired(_ event: SessionEvent, server: String, at now: Int64) {
        guard let suppressed = expiries.admit(at: now) else { return }
        var metadata: Logger.Metadata = [
            "session": "\(hexadecimal(event.session))", "timeout_ms": "\(event.timeoutMilliseconds)",
            "server": "\(server)",
        ]
        if suppressed > 0 { metadata["suppressed"] = "\(suppressed)" }
        logger.info("session expired", metadata: metadata)
    }

    func slow(_ operation: OpCode, path: RawSpan, byteCount: Int, nanoseconds: Int64, _ connection: Connection) {
        connection.gateway.statistics.slowRequests += 1
        guard let suppressed = slowRequests.admit(at: connection.gateway.now) else { return }
        let details: Logger.Metadata = [
            "operation": "\(operation.shortName)", "path": .string(ClientNames.text([UInt8](copying: path))),
            "bytes": "\(byteCount)", "ms": "\(nanoseconds / 1_000_000)",
        ]
        write(.notice, "slow request", details, connection, suppressed)
    }

    func rateLimited(_ connection: Connection) {
        connection.gateway.statistics.rateLimitDelays += 1
        guard let suppressed = delays.admit(at: connection.gateway.now) else { return }
        write(.notice, "client delayed by a rate limit", [:], connection, suppressed)
    }

    func refusedWrite(_ refusal: @autoclosure () -> MaintenanceFailure, at now: Int64) {
        guard let suppressed = refusedWrites.admit(at: now) else { return }
        let refusal = refusal()
        logger.error(
            refusal.isOutOfSpace ? "writes are refused until disk space is freed" : "writes are refused",
            metadata: ["reason": "\(refusal.message)", "suppressed": "\(suppressed)"])
    }

    func refusedReconfiguration(_ reason: String, of connection: Connection) {
        guard let suppressed = refusedChanges.admit(at: connection.gateway.now) else { return }
        logger.warning(
            "reconfig refused: \(reason)",
            metadata: ["client": "\(connection.endpoint)", "suppressed": "\(suppressed)"])
    }

    func failedRead(_ fault: StorageFault, at now: Int64) {
        guard let suppressed = faults.admit(at: now) else { return }
        logger.error("read failed", metadata: ["reason": "\(fault)", "suppressed": "\(suppressed)"])
    }

    private func write(
        _ level: Logger.Level, _ message: Logger.Message, _ details: Logger.Metadata, _ connection: Connection,
        _ suppressed: Int
    ) {
        var metadata = details
        metadata["session"] = "\(hexadecimal(connection.session))"
        metadata["client"] = "\(connection.endpoint)"
        if !connection.identities.proven.isEmpty { metadata["user"] = "\(ClientNames.of(connection).userList)" }
        if suppressed > 0 { metadata["suppressed"] = "\(suppressed)" }
        logger.log(level: level, message, metadata: metadata)
    }
}
