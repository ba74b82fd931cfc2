/// The latencies that are added to a server's links and disks, to model a deployment on one machine.
package struct AddedDelays: Sendable, Equatable {
    /// Added to each round trip between two replicas, half in each direction.
    package var linkMicroseconds: Int
    package var syncMicroseconds: Int

    package init(linkMicroseconds: Int = 0, syncMicroseconds: Int = 0) {
        self.linkMicroseconds = linkMicroseconds
        self.syncMicroseconds = syncMicroseconds
    }

    /// A description, or nil if nothing is added.
    var note: String? {
        let parts = [(linkMicroseconds, "round trip between servers"), (syncMicroseconds, "sync")]
            .filter { $0.0 > 0 }.map { "\(Format.time(Double($0.0) * 1000)) per \($0.1)" }
        return parts.isEmpty ? nil : "added delay: \(parts.joined(separator: " and "))"
    }

    /// Throws if writes were faster than the delays allow, which means that the server bypassed them.
    func check(_ writes: LatencyHistogram) throws {
        guard writes.count > 0, writes.percentile(0.5) < UInt64(linkMicroseconds + syncMicroseconds) * 1000 else {
            return
        }
        throw BenchmarkError(
            "writes were faster than the added delays; check that the server syncs, that it is dynamically linked,"
                + " and that --directory contains no space")
    }
}
