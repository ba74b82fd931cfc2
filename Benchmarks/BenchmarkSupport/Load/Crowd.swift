internal import CBenchmark
import Glibc

/// Many sessions that act in lockstep: all send a request, and then all replies are read and validated.
final class Crowd {
    /// The server settings that a crowd needs: sessions that survive without pings, and a large listen backlog. If the
    /// backlog overflows, the kernel retries the connection a second later, which would dominate the measurement.
    static let settings = [
        (key: "maxSessionTimeout", value: "\(timeoutMilliseconds)"), (key: "clientPortListenBacklog", value: "4096"),
    ]
    private static let timeoutMilliseconds: Int32 = 3_600_000
    /// The maximum number of concurrent handshakes. It must fit in the listen backlog.
    private static let waitingCountMax = 2000

    private let address: ServerAddress
    private var grants: [SessionGrant] = []
    private var members: [Socket] = []
    private var xid: Int32 = 0

    /// Opens `count` sessions, and returns when all are established.
    init(_ count: Int, at address: ServerAddress) throws {
        guard benchmark_raise_file_limit() > count + 200 else {
            throw BenchmarkError(
                "\(count) connections exceed the open file limit; raise ulimit -Hn or use fewer connections")
        }
        self.address = address
        grants = try connect(Array(repeating: nil, count: count))
    }

    private func connect(_ resumed: [SessionGrant?]) throws -> [SessionGrant] {
        var given: [SessionGrant] = []
        while given.count < resumed.count {
            if members.count < min(resumed.count, given.count + Self.waitingCountMax) {
                let (socket, grant) = (try Socket(connectingTo: address), resumed[members.count])
                try socket.sendAll(
                    SessionFrames.connect(timeoutMilliseconds: Self.timeoutMilliseconds, resuming: grant))
                members.append(socket)
            } else {
                given.append(try SessionGrant(members[given.count].receiveFrame()))
            }
        }
        return given
    }

    /// Closes the connections but leaves the sessions open.
    func disconnect() { members = [] }

    /// Reconnects, and returns when every client has resumed its session.
    func reattach() throws {
        disconnect()
        for (given, grant) in zip(try connect(grants), grants) where given.session != grant.session {
            throw BenchmarkError("wrong reply: a client resuming session \(grant.session) got a different session")
        }
    }

    /// Makes every session watch `paths`. The requests must fit in the socket buffers.
    func watch(_ paths: [String], areThere: Bool) throws {
        let xids = xid + 1..<xid + 1 + Int32(paths.count)
        xid += Int32(paths.count)
        let frames = zip(xids, paths).flatMap { SessionFrames.request(.exists, xid: $0, path: $1, watches: true) }
        for member in members { try member.sendAll(frames) }
        for member in members {
            for xid in xids { try member.expect(xid: xid, error: areThere ? 0 : ErrorNumber.noNode) }
        }
    }

    /// Waits until every session has received the data-changed event for `path`.
    func awaitChange(of path: String) throws {
        let (dataChanged, connected): (Int32, Int32) = (3, 3)
        var event = FrameBuilder()
        event.append(dataChanged)
        event.append(connected)
        event.append(buffer: Array(path.utf8))
        for member in members where try member.expect(xid: -1) != event.body {
            throw BenchmarkError("wrong reply: expected a data-changed event for \(path), got another event")
        }
    }

    /// Closes the sessions, which also verifies that none has expired.
    func close() throws {
        for member in members { try member.sendAll(SessionFrames.close(xid: xid + 1)) }
        for member in members { try member.expect(xid: xid + 1) }
        disconnect()
    }
}

extension Socket {
    /// Returns the body of the next reply, which must have the given xid and error code.
    @discardableResult
    fileprivate func expect(xid: Int32, error: Int32 = 0) throws -> ArraySlice<UInt8> {
        let (code, body) = try receiveReply(to: xid)
        guard code == error else { throw BenchmarkError("wrong reply: expected error \(error), got \(code)") }
        return body[...]
    }
}
