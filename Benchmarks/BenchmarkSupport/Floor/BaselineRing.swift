import Glibc

/// The replication of a cluster of baseline servers. Each sends the writes of its own clients to the next server in a
/// ring, and commits them once both have synced them.
///
/// A real cluster does more: it orders all writes, and every server logs and applies each of them. One batch per server
/// is in flight. A batch is its length and its bytes, and the acknowledgement is one byte.
package final class BaselineRing {
    let next: Int32
    let previous: Int32
    private let nextSocket: Socket
    /// The writes that wait for the batch in flight.
    private var open: [UInt8] = []
    private var unsent: [UInt8] = []
    private var incoming: [UInt8] = []
    private var chunk = [UInt8](repeating: 0, count: 1 << 18)
    /// The log group that holds this server's batch in flight, and the one that holds the previous server's.
    private var (ownGroup, owedGroup): (Int?, Int?) = (nil, nil)
    private var isAcknowledged = false
    /// The number of the log group being filled.
    private var group = 1

    var hasUnsentBytes: Bool { !unsent.isEmpty }

    /// Waits until both neighbors are connected. All ports are on 127.0.0.1.
    package init(port: UInt16, nextPort: UInt16) throws {
        let listener = try Listener.open(port: port).0
        defer { close(listener) }
        let (address, end) = (ServerAddress(host: "127.0.0.1", port: nextPort), monotonicNanoseconds() + 60_000_000_000)
        var socket: Socket?
        while socket == nil, monotonicNanoseconds() < end {
            socket = try? Socket(connectingTo: address)
            usleep(10_000)
        }
        nextSocket = try socket ?? Socket(connectingTo: address)
        (next, previous) = (nextSocket.descriptor, accept(listener, nil, nil))
        guard previous >= 0 else { throw BenchmarkError.system("accept on", "127.0.0.1:\(port)") }
        for descriptor in [next, previous] {
            Socket.setNonblocking(descriptor)
            Socket.disableDelay(descriptor)
        }
    }

    deinit { close(previous) }

    func add(_ write: UnsafeRawBufferPointer) { open.append(contentsOf: write) }

    /// Reads from `next` or `previous`.
    func receive(from descriptor: Int32, _ log: BaselineLog) throws {
        let count = recv(descriptor, &chunk, chunk.count, 0)
        if count < 0, errno == EAGAIN || errno == EINTR { return }
        guard count > 0 else { throw BenchmarkError("a neighbor of the floor server has stopped") }
        guard descriptor == previous else { return isAcknowledged = true }
        incoming.append(contentsOf: chunk[..<count])
        guard incoming.count >= 8, incoming.count == incoming.withUnsafeBytes({ 8 + $0.loadUnaligned(as: Int.self) })
        else {
            return
        }
        owedGroup = try append(&incoming, to: log)
    }

    /// Acknowledges the previous server's batch if it is durable. Returns true once for each committed batch of this server.
    func takeCommit(_ log: BaselineLog) -> Bool {
        let durable = group - (log.isWriting ? 2 : 1)
        if owedGroup ?? .max <= durable, send(previous, [1] as [UInt8], 1, Int32(MSG_NOSIGNAL)) == 1 { owedGroup = nil }
        guard isAcknowledged, ownGroup ?? .max <= durable else { return false }
        (ownGroup, isAcknowledged) = (nil, false)
        return true
    }

    /// Sends and logs what is due. Returns whether it has started a batch.
    func submit(_ log: BaselineLog) throws -> Bool {
        let starts = ownGroup == nil && !open.isEmpty
        if starts {
            withUnsafeBytes(of: open.count) { unsent.append(contentsOf: $0) }
            unsent.append(contentsOf: open)
            ownGroup = try append(&open, to: log)
        }
        if hasUnsentBytes { unsent.removeFirst(max(send(next, unsent, unsent.count, Int32(MSG_NOSIGNAL)), 0)) }
        if !log.isWriting, log.filledByteCount > 0 {
            log.submit()
            group += 1
        }
        return starts
    }

    /// Moves bytes into the log, and returns their group.
    private func append(_ bytes: inout [UInt8], to log: BaselineLog) throws -> Int {
        guard let place = log.reserve(bytes.count) else {
            throw BenchmarkError("a floor cluster allows 8 MiB of writes in flight; use fewer or smaller writes")
        }
        place.copyMemory(from: bytes, byteCount: bytes.count)
        bytes.removeAll(keepingCapacity: true)
        return group
    }
}
