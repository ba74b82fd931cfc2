package import CoreTypes

/// The machine's baseline latencies in nanoseconds, sampled several times during a run. Values are medians unless named
/// otherwise.
package struct BaselineResults: Sendable {
    /// The methods of syncing a 4 KiB write that are measured.
    package static let modes: [DiskBaseline.Mode] = [.directSynchronous, .synchronous, .fdatasync]

    package private(set) var writes: [[Double]] = modes.map { _ in [] }
    package private(set) var writesP99: [[Double]] = modes.map { _ in [] }
    package private(set) var loopback: [Double] = []

    package init() {}

    /// Adds one sample of each baseline, measuring each for `nanoseconds`.
    package mutating func measure(directory: String, nanoseconds: UInt64) throws {
        for (index, mode) in Self.modes.enumerated() {
            let histogram = try DiskBaseline.measure(
                mode, byteCount: 4096, directory: directory, nanoseconds: nanoseconds)
            writes[index].append(Double(histogram.percentile(0.5)))
            writesP99[index].append(Double(histogram.percentile(0.99)))
        }
        loopback.append(Double(try LoopbackLink().measure(nanoseconds: nanoseconds).percentile(0.5)))
    }

    package var lines: [String] {
        var lines = Self.modes.indices.map { index in
            let p50 = Spread(writes[index])
            return "synced 4 KiB write, \(Self.modes[index].rawValue): p50 \(Format.time(p50.median))"
                + " [\(Format.time(p50.lowest)) .. \(Format.time(p50.highest))],"
                + " p99 \(Format.time(Spread(writesP99[index]).median))"
        }
        let trip = Spread(loopback)
        lines.append(
            "loopback TCP round trip between two threads: p50 \(Format.time(trip.median))"
                + " [\(Format.time(trip.lowest)) .. \(Format.time(trip.highest))]")
        return lines
    }

    package var json: JSONValue {
        func series(_ values: [Double]) -> JSONValue { .list(values.map { .rounded($0) }) }
        return .object(
            Self.modes.indices.map { ("write4KiB \(Self.modes[$0].rawValue) p50 ns", series(writes[$0])) } + [
                ("loopback p50 ns", series(loopback))
            ])
    }
}
