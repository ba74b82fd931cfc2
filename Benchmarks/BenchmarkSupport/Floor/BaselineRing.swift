import Glibc

/// The replication of a cluster of baseline servers. Each sends the writes of its own clients to the next server in a
/// ring, and commits them once both have synced them.
///
/// A real cluster does more: it orders all writes, and every server logs and applies each of them. One batch per server
/// is in flight. A batch is its length and its bytes, and the acknowledgement is one byte.
package final class BaselineRing {
    let next: Socket
    let previous: Socket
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
        let listener = try Listener(port: port)
        let (address, end) = (ServerAddress(port: nextPort), monotonicNanoseconds() + 60_000_000_000)
        var socket: Socket?
        while socket == nil, monotonicNanoseconds() < end {
            socket = try? Socket(connectingTo: address)
            usleep(10_000)
        }
        next = try socket ?? Socket(connectingTo: address)
        previous = try listener.accept()
        for neighbor in [next, previous] { Socket.setNonblocking(neighbor.descriptor) }
    }

    func add(_ write: UnsafeRawBufferPointer) { open.append(contentsOf: write) }

    /// Reads from `next` or `previous`.
    func receive(from neighbor: Socket, _ log: BaselineLog) throws {
        let count = recv(neighbor.descriptor, &chunk, chunk.count, 0)
        if count < 0, errno == EAGAIN || errno == EINTR { return }
        guard count > 0 else { throw BenchmarkError("a neighbor of the floor server has stopped") }
        guard neighbor === previous else { return isAcknowledged = true }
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
        if owedGroup ?? .max <= durable, previous.transport.send([1] as [UInt8], 1) == 1 { owedGroup = nil }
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
        if hasUnsentBytes { unsent.removeFirst(max(next.transport.send(unsent, unsent.count), 0)) }
        if !log.isWriting, log.filledByteCount > 0 {
            log.submit()
            group += 1
        }
        return starts
    }

    /// Moves bytes into the log, and returns their group.
    private func append(_ bytes: inout [UInt8], to log: BaselineLog) throws -> Int {
        guard bytes.withUnsafeBytes(log.append) else {
            throw BenchmarkError("a floor cluster allows 8 MiB of writes in flight; use fewer or smaller writes")
        }
        bytes.removeAll(keepingCapacity: true)
        return group
    }
}
