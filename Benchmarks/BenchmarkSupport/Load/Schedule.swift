/// The send times of an open loop. Requests are evenly spaced and assigned to connections round-robin.
struct Schedule {
    let startedAt: UInt64
    let ratePerSecond: Int
    let connectionCount: Int

    /// - Parameter number: the zero-based index of the request on its connection.
    func dueAt(_ number: Int, connection: Int) -> UInt64 {
        let turn = Double(number * connectionCount + connection)
        return startedAt + UInt64((turn * 1e9 / Double(ratePerSecond)).rounded(.up))
    }

    /// Returns the number of the connection's requests that are scheduled at or before `now`.
    func dueCount(connection: Int, at now: UInt64) -> Int {
        let turnCount = Int(Double(now - startedAt) * Double(ratePerSecond) / 1e9) + 1
        return (turnCount + connectionCount - 1 - connection) / connectionCount
    }
}
