import ToolOutput

/// Creates or deletes many znodes in key order, with multis on one connection.
enum BulkChange {
    /// Creates the keys, their directories and their ancestors, and waits until every replica has them.
    ///
    /// - Returns: the creates per second in each tenth of the keys, omitting tenths without a key.
    @discardableResult
    static func create(
        _ keys: KeySpace, valueByteCount: Int, content: ValueContent = .constant, on server: MeasuredServer
    ) throws -> [Double] {
        try TreePreparation.makeDirectories(keys, count: 0, on: server)
        let multis = MultiFrames(
            .create, of: keys, value: LoadPlan.value(byteCount: valueByteCount), content: content)
        let batchCount = min(1000, max(1, WriteBatch.byteCountMax / multis.partByteCount))
        let client = try SimpleClient(server.addresses[0], replyMilliseconds: 300_000)
        var progress = ProgressReporter()
        var rates: [Double] = []
        for tenth in 0..<10 {
            let range = keys.keyCount * tenth / 10..<keys.keyCount * (tenth + 1) / 10
            guard !range.isEmpty else { continue }
            let startedAt = monotonicNanoseconds()
            try send(range, batchCount: batchCount, outstandingCount: 4, with: client) { batch, xid in
                progress.note(
                    "creating on \(server.name)", UInt64(batch.lowerBound), of: UInt64(keys.keyCount), "znodes")
                return multis.frame(Array(batch), xid: xid)
            }
            rates.append(perSecond(range.count, since: startedAt))
        }
        try client.close()
        try server.synchronize()
        return rates
    }

    /// Deletes nine of every ten keys, so that no page of the store becomes empty by itself. The multis are small and
    /// are sent one at a time, so that other clients do not queue behind them.
    static func deleteNineTenths(_ keys: KeySpace, on server: MeasuredServer) throws {
        let multis = MultiFrames(.delete, of: keys, value: [])
        let client = try SimpleClient(server.addresses[0], replyMilliseconds: 300_000)
        var progress = ProgressReporter()
        try send(0..<keys.keyCount, batchCount: 100, outstandingCount: 1, with: client) { batch, xid in
            progress.note("deleting on \(server.name)", UInt64(batch.lowerBound), of: UInt64(keys.keyCount), "znodes")
            return multis.frame(batch.filter { $0 % 10 != 9 }, xid: xid)
        }
        try client.close()
    }

    /// Sends one multi for each batch of `range`, and checks that all of them succeed.
    private static func send(
        _ range: Range<Int>, batchCount: Int, outstandingCount: Int, with client: SimpleClient,
        frame: (Range<Int>, Int32) -> [UInt8]
    ) throws {
        try client.pipeline((range.count + batchCount - 1) / batchCount, window: outstandingCount) { number in
            frame(range.dropFirst(number * batchCount).prefix(batchCount), Int32(number + 1))
        }
    }
}
