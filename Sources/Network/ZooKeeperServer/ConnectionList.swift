import NIOCore
import PosixIO
import SystemPackage

/// A server's client connections, with a count for each address.
struct ConnectionList {
    private(set) var all: [ClientConnection] = []
    private var countByAddress: [[UInt8]: Int] = [:]
    /// The sockets of `all`, in the same order.
    private var sockets = SocketPoll()

    var count: Int { all.count }

    /// The number of connections from an address.
    func count(of address: [UInt8]) -> Int { countByAddress[address] ?? 0 }

    /// The connections whose sockets are on this event loop and have input or have closed.
    mutating func readable() -> [ClientConnection] {
        var found: [ClientConnection] = []
        found.reserveCapacity(sockets.look())
        for index in all.indices where sockets.isReadable(at: index) { found.append(all[index]) }
        return found
    }

    /// The limit that one more connection would exceed, or nil.
    func refusal(of channel: any Channel, _ configuration: ServerConfiguration) -> String? {
        // Use the socket's descriptor number as the count of open descriptors. The kernel assigns the lowest free
        // number, so all lower ones are in use.
        let descriptorCount = channel.socketNumber
        let descriptorCountMax = DescriptorLimit.countMax
        if count >= configuration.connectionCountMax {
            return "the server has \(count) connections, the limit set by maxCnxns"
        } else if descriptorCount >= descriptorCountMax - min(Self.descriptorCountReserved, descriptorCountMax / 4) {
            return """
                too few file descriptors: \(descriptorCount) are open, and the limit is \(descriptorCountMax); \
                raise LimitNOFILE or ulimit -n
                """
        } else if let bytes = channel.remoteAddress?.addressBytes, configuration.connectionsPerAddressMax > 0,
            count(of: bytes) >= configuration.connectionsPerAddressMax
        {
            return "the client's address has \(count(of: bytes)) connections, the limit set by maxClientCnxns"
        }
        return nil
    }

    /// File descriptors reserved for the transaction log, the store, snapshots and peers.
    private static let descriptorCountReserved = 128

    mutating func add(_ connection: ClientConnection) {
        connection.listIndex = all.count
        all.append(connection)
        sockets.append(connection.descriptor?.rawValue)
        countByAddress[connection.identities.address, default: 0] += 1
    }

    /// - Returns: false if the connection was not in the list.
    mutating func remove(_ connection: ClientConnection) -> Bool {
        let index = connection.listIndex
        guard index < all.count, all[index] === connection else { return false }
        all.swapAt(index, all.count - 1)
        all[index].listIndex = index
        all.removeLast()
        sockets.remove(at: index)
        let address = connection.identities.address
        let left = (countByAddress[address] ?? 1) - 1
        countByAddress[address] = left == 0 ? nil : left
        return true
    }
}
