import Glibc

/// The highest value that a quantity reaches, sampled every 50 ms on a separate thread.
final class Peak {
    /// Written only by the sampling thread while `watch` runs.
    private(set) var value = 0

    /// Samples `probe` while `body` runs, and once more afterwards. Earlier samples still count.
    func watch<Value>(_ probe: @escaping () -> Int, during body: () throws -> Value) throws -> Value {
        let thread = try WorkerThread { [self] stop in
            while !stop.isRaised {
                value = max(value, probe())
                usleep(50_000)
            }
            value = max(value, probe())
        }
        defer { thread.join() }
        return try body()
    }
}
