internal import CBenchmark
import Glibc

/// Many sessions that do the same thing at once: all send, and then all answers are read and checked.
final class Crowd {
    /// What a server needs for it: sessions that last without pings, and room for those who wait to be accepted. A
    /// connection that finds none is tried again by the kernel a second later, which would be all that is measured.
    static let settings = [
        (key: "maxSessionTimeout", value: "\(timeoutMilliseconds)"), (key: "clientPortListenBacklog", value: "4096"),
    ]
    private static let timeoutMilliseconds: Int32 = 3_600_000
    /// So many wait for their sessions at once, which that room holds.
    private static let waitingCountMax = 2000

    private final class Member {
        let socket: Socket

        init(_ address: ServerAddress, resuming grant: SessionGrant?) throws {
            socket = try Socket(connectingTo: address)
            try socket.sendAll(SessionFrames.connect(timeoutMilliseconds: timeoutMilliseconds, resuming: grant))
        }

        /// The body of the next frame, which must have this header.
        @discardableResult
        func expect(xid: Int32, error: Int32 = 0) throws -> ArraySlice<UInt8> {
            let frame = try socket.receiveFrame()
            guard frame.count >= 16, ReplyLayout.int32(frame, 0) == xid, ReplyLayout.int32(frame, 12) == error else {
                throw BenchmarkError("wrong reply: \(Array(frame.prefix(16))) is not xid \(xid) with error \(error)")
            }
            return frame[16...]
        }
    }

    private let address: ServerAddress
    private var grants: [SessionGrant] = []
    private var members: [Member] = []
    private var xid: Int32 = 0

    /// Returns when all have their sessions.
    init(_ count: Int, at address: ServerAddress) throws {
        guard benchmark_raise_file_limit() > count + 200 else {
            throw BenchmarkError("\(count) connections need more open files than ulimit -Hn allows")
        }
        self.address = address
        grants = try connect(Array(repeating: nil, count: count))
    }

    private func connect(_ resumed: [SessionGrant?]) throws -> [SessionGrant] {
        var given: [SessionGrant] = []
        while given.count < resumed.count {
            if members.count < min(resumed.count, given.count + Self.waitingCountMax) {
                members.append(try Member(address, resuming: resumed[members.count]))
            } else {
                given.append(try SessionGrant(members[given.count].socket.receiveFrame()))
            }
        }
        return given
    }

    /// Leaves the sessions open.
    func disconnect() { members = [] }

    /// Returns when all have their old sessions again.
    func reattach() throws {
        disconnect()
        for (given, grant) in zip(try connect(grants), grants) where given.session != grant.session {
            throw BenchmarkError("wrong reply: who asked for session \(grant.session) was given another one")
        }
    }

    /// Has everybody watch these znodes, few enough for the buffers of a socket.
    func watch(_ paths: [String], areThere: Bool) throws {
        let xids = xid + 1..<xid + 1 + Int32(paths.count)
        xid += Int32(paths.count)
        let frames = zip(xids, paths).flatMap { SessionFrames.request(.exists, xid: $0, path: $1, watches: true) }
        for member in members { try member.socket.sendAll(frames) }
        for member in members {
            for xid in xids { try member.expect(xid: xid, error: areThere ? 0 : ErrorNumber.noNode) }
        }
    }

    /// Returns when all were told that the data of a znode changed.
    func awaitChange(of path: String) throws {
        let (dataChanged, connected): (Int32, Int32) = (3, 3)
        var event = FrameBuilder()
        event.append(dataChanged)
        event.append(connected)
        event.append(buffer: Array(path.utf8))
        for member in members where try member.expect(xid: -1) != event.bytes[ReplyLayout.lengthByteCount...] {
            throw BenchmarkError("wrong reply: an event that is not the change of \(path)")
        }
    }

    /// Ends the sessions, which shows that each lasted until now.
    func close() throws {
        for member in members { try member.socket.sendAll(SessionFrames.close(xid: xid + 1)) }
        for member in members { try member.expect(xid: xid + 1) }
        disconnect()
    }
}
