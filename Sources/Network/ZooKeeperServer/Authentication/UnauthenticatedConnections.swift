/// The connections that are in a TLS handshake, are authenticating, or have yet to complete a required authentication.
///
/// Their number is limited, in total and per address. At a limit, a new connection evicts the oldest one if that is at
/// least two seconds old; otherwise the new connection is rejected. Silent connections therefore cannot lock clients
/// out, and a burst of new connections cannot evict those that are about to finish authenticating.
struct UnauthenticatedConnections<Connection: AnyObject> {
    struct Entry {
        var connection: Connection
        var address: [UInt8]
        /// Nanoseconds of the monotonic clock.
        var since: Int64
    }

    private static var patienceNanoseconds: Int64 { 2_000_000_000 }

    var countMax: Int
    var perAddressMax: Int
    /// The oldest first.
    private(set) var entries: [Entry] = []

    /// - Returns: the connection to close to stay within the limits: an older one, the new one, or nil. It is not in
    ///   the list.
    mutating func add(_ connection: Connection, from address: [UInt8], at now: Int64) -> Connection? {
        let isAddressFull = entries.count >= perAddressMax && entries.count { $0.address == address } >= perAddressMax
        var loser: Connection?
        if isAddressFull || entries.count >= countMax {
            guard let oldest = entries.firstIndex(where: { !isAddressFull || $0.address == address }),
                now - entries[oldest].since >= Self.patienceNanoseconds
            else { return connection }
            loser = entries.remove(at: oldest).connection
        }
        entries.append(Entry(connection: connection, address: address, since: now))
        return loser
    }

    mutating func remove(_ connection: Connection) {
        if let index = entries.firstIndex(where: { $0.connection === connection }) { entries.remove(at: index) }
    }
}
