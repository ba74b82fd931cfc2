import Gateway
import NIOCore
import PosixIO
import SystemPackage

/// A server's client sockets: their limits, and the reads and writes that serve many of them together.
///
/// Thread: the server's event loop.
final class ClientSockets {
    private(set) var all: [ClientChannel] = []
    private var countByAddress: [[UInt8]: Int] = [:]
    /// The sockets of `all`, in the same order.
    private var poll = SocketPoll()
    private let eventLoop: any EventLoop
    let directReads = DirectReads()
    private let wideWrite = WideWrite<ClientChannel>()
    /// Whether small writes are collected for `wideWrite`.
    @exclusivity(unchecked) private var isCollecting = false
    /// A buffer for channel writes. Its memory is reused if the channel has written all of it.
    var spareBuffer = ByteBuffer()

    /// File descriptors reserved for the transaction log, the store, snapshots and peers.
    private static let descriptorCountReserved = 128

    init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    var count: Int { all.count }

    /// The limit that one more connection would exceed, or nil.
    func refusal(of channel: any Channel, _ configuration: ServerConfiguration) -> String? {
        // Use the socket's descriptor number as the count of open descriptors. The kernel assigns the lowest free
        // number, so all lower ones are in use.
        let descriptorCount = channel.socketNumber
        let descriptorCountMax = DescriptorLimit.countMax
        let addressCount = channel.remoteAddress.flatMap { countByAddress[$0.addressBytes] } ?? 0
        if count >= configuration.connectionCountMax {
            return "the server has \(count) connections, the limit set by maxCnxns"
        } else if descriptorCount >= descriptorCountMax - min(Self.descriptorCountReserved, descriptorCountMax / 4) {
            return """
                too few file descriptors: \(descriptorCount) are open, and the limit is \(descriptorCountMax); \
                raise LimitNOFILE or ulimit -n
                """
        } else if configuration.connectionsPerAddressMax > 0, addressCount >= configuration.connectionsPerAddressMax {
            return "the client's address has \(addressCount) connections, the limit set by maxClientCnxns"
        }
        return nil
    }

    func add(_ channel: ClientChannel) {
        channel.listIndex = all.count
        all.append(channel)
        poll.append(channel.descriptor?.rawValue)
        countByAddress[channel.connection.address.bytes, default: 0] += 1
    }

    /// - Returns: false if the channel was not in the list.
    func remove(_ channel: ClientChannel) -> Bool {
        let index = channel.listIndex
        guard index < all.count, all[index] === channel else { return false }
        all.swapAt(index, all.count - 1)
        all[index].listIndex = index
        all.removeLast()
        poll.remove(at: index)
        let address = channel.connection.address.bytes
        let left = (countByAddress[address] ?? 1) - 1
        countByAddress[address] = left == 0 ? nil : left
        return true
    }

    // MARK: Many sockets at once

    func willWrite(toSocketCount count: Int, at now: Int64) {
        if directReads.takeTurn(afterAnswering: count, of: all.count, at: now) {
            eventLoop.assumeIsolated().execute { self.directReads.read(self.readable()) }
        }
        isCollecting = count >= WideWrite<ClientChannel>.connectionCountMin
    }

    /// Takes a socket's output for `writeCollected`, if many sockets are being written and the output is small.
    func collect(_ bytes: RawSpan, of channel: ClientChannel, to descriptor: SystemPackage.FileDescriptor) -> Bool {
        guard isCollecting, bytes.byteCount <= WideWrite<ClientChannel>.outputByteCountMax else { return false }
        wideWrite.add(bytes, of: channel, to: descriptor)
        return true
    }

    func writeCollected() { wideWrite.run { $0.wideWriteEnded(rest: $1) } }

    func didWrite() { if exchange(&isCollecting, with: false) { writeCollected() } }

    /// The channels whose sockets are on this event loop and have input or have closed.
    private func readable() -> [ClientChannel] {
        var found: [ClientChannel] = []
        found.reserveCapacity(poll.look())
        for index in all.indices where poll.isReadable(at: index) { found.append(all[index]) }
        return found
    }

    func stop() { wideWrite.end() }
}
