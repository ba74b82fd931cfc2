import NIOCore
import SystemPackage
import ZooKeeperWire

/// Reads the sockets of a busy server past their channels, turn after turn: the way through the event loop and a channel costs
/// a seventh of the time for eight small requests.
///
/// *Nothing is lost or out of order.* Both ways are on one thread, a channel hands on at once what it reads, and the loop asks the
/// system anew before it lets a channel read. So each byte is read once, one way or the other, in the order of its socket.
///
/// *No client is passed over.* All connections are asked in each turn, as the loop would ask them. If one has something that only
/// its channel can take (TLS, a first frame), the loop takes that turn, and after an end the next. A turn is a task of the loop, so
/// its other tasks and its timers run in between. New connections, pages, and a socket that takes output again wait for
/// `nanosecondsMax` and one turn at most.
///
/// Not in a cluster, whose peers must be heard before its clients.
///
/// Thread: the server's event loop. Unchecked as in `ClientConnection`.
final class DirectReads {
    /// The loop itself looks at all sockets after so long.
    static let nanosecondsMax: Int64 = 1_000_000
    /// To ask a socket costs a small part of what a read saves: of so many connections one must have been answered.
    static let connectionCountPerAnswer = 16
    /// As much as a channel reads at once.
    private static let byteCountMax = 65_536

    /// In nanoseconds of the monotonic clock.
    @exclusivity(unchecked) private var deadline: Int64 = 0
    @exclusivity(unchecked) private var isTurnDue = false
    @exclusivity(unchecked) private var buffer = ByteBuffer()

    /// The loop has looked at all sockets, and found one that could be read directly.
    func channelWasRead(at now: Int64) { deadline = now + Self.nanosecondsMax }

    /// Whether `read` is to be called behind this turn: while several clients are answered the first of them ask again.
    func takeTurn(afterAnswering count: Int, of allCount: Int, at now: Int64) -> Bool {
        guard now < deadline, !isTurnDue else { return false }
        isTurnDue = count >= max(2, allCount / Self.connectionCountPerAnswer)
        return isTurnDue
    }

    /// Reads once from each that may ask for more, or from none.
    func read(_ readable: [ClientConnection], _ server: ZooKeeperServer) {
        isTurnDue = false
        guard readable.allSatisfy({ $0.isReadHeld || $0.descriptor != nil && $0.machine.phase == .served }) else {
            deadline = 0
            return
        }
        // What one asks for may end another.
        for connection in readable where !connection.isReadHeld && !connection.mustWait {
            guard let descriptor = connection.descriptor else { continue }
            buffer.clear(minimumCapacity: Self.byteCountMax)
            let byteCount = buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) {
                (try? descriptor.read(into: $0)) ?? 0
            }
            // After an error a socket has ended, too: its channel will find that.
            guard byteCount > 0 else {
                deadline = 0
                continue
            }
            server.noteTime()
            server.statistics.directReadCount += 1
            connection.take(input: &buffer)
        }
    }
}
