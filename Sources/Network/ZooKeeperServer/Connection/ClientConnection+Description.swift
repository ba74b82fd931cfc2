import CoreTypes
import NIOCore
import PosixIO
import ZooKeeperWire

/// How `stat` and `cons` describe a connection.
extension ClientConnection {
    /// `/address:port[interest](queued=,recved=,sent=)`
    var shortDescription: String {
        // 1: the server reads from the connection; 0: reading is paused.
        "/\(endpoint)[\(isReadHeld ? 0 : 1)](queued=\(machine.outstandingCount),recved=\(statistics.received),"
            + "sent=\(statistics.sent))"
    }

    func longDescription(now: Int64, wallClock: Int64) -> String {
        let short = " \(shortDescription)"
        guard machine.session != .none else { return short }
        let latency = statistics.latency
        var fields = [
            "sid=\(hexadecimal(machine.session))", "lop=\(statistics.lastOperation?.shortName ?? "NA")",
            "est=\(wallClock - (now - acceptedAt) / 1_000_000)", "to=\(machine.timeoutMilliseconds)",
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
}

extension ClientConnection {
    /// The connection's JSON members for the admin commands.
    func members(isLong: Bool, now: Int64) -> ZooKeeperServer.Members {
        var members: ZooKeeperServer.Members = [
            ("remote_socket_address", .text("\(endpoint)")), ("interest_ops", .signed(isReadHeld ? 0 : 1)),
            ("outstanding_requests", .signed(Int64(machine.outstandingCount))),
            ("packets_received", .number(statistics.received)), ("packets_sent", .number(statistics.sent)),
        ]
        guard isLong, machine.session != .none else { return members }
        let latency = statistics.latency
        members += [
            ("session_id", .number(machine.session.rawValue)),
            ("last_operation", .text(statistics.lastOperation?.shortName ?? "NA")),
            ("established", .signed(WallClock.now.rawValue - (now - acceptedAt) / 1_000_000)),
            ("session_timeout", .signed(Int64(machine.timeoutMilliseconds))),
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

extension OpCode {
    /// As ZooKeeper's `Request.op2String` names it.
    fileprivate var shortName: String {
        switch self {
        case .create: "CREA"
        case .delete: "DELE"
        case .exists: "EXIS"
        case .getData: "GETD"
        case .setData: "SETD"
        case .getACL: "GETA"
        case .setACL: "SETA"
        case .getChildren: "GETC"
        case .getChildren2: "GETC"
        case .sync: "SYNC"
        case .ping: "PING"
        case .multi: "MULT"
        case .multiRead: "MULTR"
        case .create2: "CREA"
        case .createContainer: "CREC"
        case .createTTL: "CRTT"
        case .closeSession: "CLOS"
        case .setWatches: "SETW"
        case .setWatches2: "SETW"
        case .auth: "AUTH"
        default: "OP\(rawValue)"
        }
    }
}
