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
        Self.modes.indices.map { index in
            let (p50, p99) = (Spread(writes[index]).text(Format.time), Format.time(Spread(writesP99[index]).median))
            return "synced 4 KiB write, \(Self.modes[index].rawValue): p50 \(p50), p99 \(p99)"
        } + ["loopback TCP round trip between two threads: p50 \(Spread(loopback).text(Format.time))"]
    }

    package var json: JSONValue {
        let syncs = zip(Self.modes, writes).map { ("write4KiB \($0.rawValue) p50 ns", JSONValue.rounded($1)) }
        return .object(syncs + [("loopback p50 ns", .rounded(loopback))])
    }
}
