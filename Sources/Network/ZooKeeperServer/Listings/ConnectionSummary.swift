import CoreTypes
import Gateway
import ZooKeeperWire

/// A copy of the facts that `stat`, `cons` and `dump` show about a connection.
struct ConnectionSummary: Sendable {
    let session: SessionID
    let attachment: AttachmentID
    let isEncrypted: Bool
    private let address: ClientAddress
    private let isReadHeld: Bool
    private let outstandingCount: Int
    private let timeoutMilliseconds: UInt32
    private let acceptedAt: Int64
    private let statistics: ConnectionStatistics

    init(_ channel: ClientChannel) {
        let connection = channel.connection
        (session, attachment, address) = (connection.session, connection.attachment, connection.address)
        (isEncrypted, isReadHeld) = (channel.login.isEncrypted, connection.isReadHeld)
        outstandingCount = connection.outstandingCount
        timeoutMilliseconds = connection.timeoutMilliseconds
        (acceptedAt, statistics) = (connection.acceptedAt, connection.statistics)
    }

    var endpoint: String { address.endpoint }

    /// `/address:port[interest](queued=,recved=,sent=)`
    var shortDescription: String {
        // 1: the server reads from the connection; 0: reading is paused.
        "/\(endpoint)[\(isReadHeld ? 0 : 1)](queued=\(outstandingCount),recved=\(statistics.received),"
            + "sent=\(statistics.sent))"
    }

    func longDescription(now: Int64, wallClock: Int64) -> String {
        let short = " \(shortDescription)"
        guard session != .none else { return short }
        let latency = statistics.latency
        var fields = [
            "sid=\(hexadecimal(session))", "lop=\(statistics.lastOperation?.shortName ?? "NA")",
            "est=\(wallClock - (now - acceptedAt) / 1_000_000)", "to=\(timeoutMilliseconds)",
        ]
        if statistics.lastOperation != nil {
            fields += [
                "lcxid=\(hexadecimal(UInt64(bitPattern: Int64(statistics.lastXid))))",
                "lzxid=\(hexadecimal(UInt64(bitPattern: statistics.lastZxid)))",
                "lresp=\(statistics.lastReplyAt / 1_000_000)",
                "llat=\(statistics.lastLatencyNanoseconds / 1_000_000)",
                "minlat=\(latency.minMilliseconds)", "avglat=\(latency.integerMeanMilliseconds)",
                "maxlat=\(latency.maxMilliseconds)",
            ]
        }
        return short.dropLast() + "," + fields.joined(separator: ",") + ")"
    }

    /// The connection's JSON members for the admin commands.
    func members(isLong: Bool, now: Int64, wallClock: Int64) -> ZooKeeperServer.Members {
        var members: ZooKeeperServer.Members = [
            ("remote_socket_address", .text("\(endpoint)")), ("interest_ops", .signed(isReadHeld ? 0 : 1)),
            ("outstanding_requests", .signed(Int64(outstandingCount))),
            ("packets_received", .number(statistics.received)), ("packets_sent", .number(statistics.sent)),
        ]
        guard isLong, session != .none else { return members }
        let latency = statistics.latency
        members += [
            ("session_id", .number(session.rawValue)),
            ("last_operation", .text(statistics.lastOperation?.shortName ?? "NA")),
            ("established", .signed(wallClock - (now - acceptedAt) / 1_000_000)),
            ("session_timeout", .signed(Int64(timeoutMilliseconds))),
            ("last_cxid", .signed(Int64(statistics.lastXid))), ("last_zxid", .signed(statistics.lastZxid)),
            ("last_response_time", .signed(statistics.lastReplyAt / 1_000_000)),
            ("last_latency", .signed(statistics.lastLatencyNanoseconds / 1_000_000)),
            ("min_latency", .signed(latency.minMilliseconds)),
            ("avg_latency", .signed(latency.integerMeanMilliseconds)),
            ("max_latency", .signed(latency.maxMilliseconds)),
        ]
        return members
    }
}
