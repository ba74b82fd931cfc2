/// When the requests of an open loop are due: evenly apart, on one connection after another.
struct Schedule {
    let startedAt: UInt64
    let ratePerSecond: Int
    let connectionCount: Int

    /// - Parameter number: of the request among those of its connection, from 0.
    func dueAt(_ number: Int, connection: Int) -> UInt64 {
        let turn = Double(number * connectionCount + connection)
        return startedAt + UInt64((turn * 1e9 / Double(ratePerSecond)).rounded(.up))
    }

    /// How many requests of a connection have become due up to a moment.
    func dueCount(connection: Int, at now: UInt64) -> Int {
        let turnCount = Int(Double(now - startedAt) * Double(ratePerSecond) / 1e9) + 1
        return (turnCount + connectionCount - 1 - connection) / connectionCount
    }
}
