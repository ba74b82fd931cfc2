extension VolumeTrial {
    private static let warmRate = 10_000
    static let warmFigure = "until \(Format.count(warmRate)) requests/s"

    /// Kills or stops the server and starts it with an empty page cache. Measures the time from that start to the first read, and
    /// to the end of the first second at `warmRate`.
    func restartCold(_ row: VolumeRow, timeoutNanoseconds: UInt64) throws {
        let volume = server.volumes[0]
        if row == .crash { server.kill() } else { server.stop(removingData: false) }
        try volume.remount()
        let before = try volume.traffic()
        let startedAt = monotonicNanoseconds()
        var elapsed: UInt64 { monotonicNanoseconds() - startedAt }
        try server.launch()
        try RecoveryMeasurement.readOnce(keys.path(keys.keyCount / 2), from: server)
        add(row, "first read", .nanoseconds, Double(elapsed))
        var rate = 0.0
        var loadEnd: UInt64 = 0
        repeat {
            rate = try server.run(plan(row, nanoseconds: 1_000_000_000), atEnd: { loadEnd = elapsed }).rate
        } while rate < Double(Self.warmRate) && elapsed < timeoutNanoseconds
        if rate >= Double(Self.warmRate) {
            add(row, Self.warmFigure, .nanoseconds, Double(loadEnd))
        } else {
            note(row, "reached only \(Format.rate(rate)) after \(Format.time(Double(loadEnd)))")
        }
        let after = try volume.traffic()
        add(row, "operations", .count, after.operations - before.operations)
        add(row, "read", .bytes, after.readBytes - before.readBytes)
    }
}
