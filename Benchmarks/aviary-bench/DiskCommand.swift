import ArgumentParser
import BenchmarkSupport
import CoreTypes
import ToolOutput

/// Measures the disk baselines.
struct DiskCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "disk",
        abstract: "Measure the latency of synced writes by sync mode and size.",
        discussion: """
            One thread writes sequentially, and syncs each write before starting the next. Most modes overwrite a \
            zero-filled, synced file of 64 MiB. The "growing" modes append to an empty file, like a log without \
            preallocated segments.

            "disk B/write" is the number of bytes written to the device per write, by all processes. Without \
            O_DIRECT, a file system that writes back whole large folios can turn 4 KiB into 512 KiB.

            This command cannot verify that the device really persists synced data.
            """)

    @Option(help: "Seconds to measure each mode and size.")
    var seconds = 1.0
    @Option(help: "Comma-separated write sizes in bytes. O_DIRECT requires multiples of 512.")
    var sizes = "512,4096,16384,65536,262144,1048576"
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(seconds, in: 0.001...86_400, "--seconds")
        let counts = sizes.split(separator: ",").map { Int($0) ?? 0 }
        guard !counts.isEmpty, counts.allSatisfy({ $0 > 0 && $0 % 512 == 0 && $0 <= 16 << 20 }) else {
            throw ValidationError("--sizes must be comma-separated multiples of 512, up to 16 MiB")
        }
    }

    func run() throws {
        let directory = try common.prepareDirectory()
        let machine = MachineDescription(directory: directory)
        common.print(machine.lines + [""])
        var findings = Findings()
        var rows: [JSONValue] = []
        var table = TextTable(["mode", "bytes", "writes", "p50", "p99", "p99.9", "max", "bytes/s", "disk B/write"])
        for mode in DiskBaseline.Mode.allCases {
            let counts = mode == .growingBy100Bytes ? [100] : sizes.split(separator: ",").compactMap { Int($0) }
            for byteCount in counts {
                ProgressReporter.step("\(mode.rawValue), \(byteCount) bytes")
                let before = machine.writtenBytes()
                let histogram = try DiskBaseline.measure(
                    mode, byteCount: byteCount, directory: directory, nanoseconds: UInt64(seconds * 1e9))
                // Exclude the bytes of the initial zero fill, which happens inside the measured interval.
                let filled = mode.isGrowing ? 0 : DiskBaseline.fileByteCount
                let written = machine.writtenBytes().flatMap { after in before.map { after - $0 } }
                let perWrite = written.map { Double(max(0, Int($0) - filled)) / Double(max(1, histogram.count)) }
                let rate = histogram.mean > 0 ? 1e9 / histogram.mean : 0
                table.add(
                    [mode.rawValue, "\(byteCount)", Format.rate(rate)]
                        + [0.5, 0.99, 0.999, 1].map { Format.time(Double(histogram.percentile($0))) }
                        + [
                            Format.bytes(rate * Double(byteCount)) + "/s",
                            perWrite.map { Format.decimal($0, 0) } ?? "-",
                        ])
                for (name, share) in [("p50", 0.5), ("p99", 0.99)] {
                    findings.add(
                        "\(byteCount) bytes", mode.rawValue, name, .nanoseconds, [Double(histogram.percentile(share))])
                }
                rows.append(
                    .object([
                        ("mode", .text(mode.rawValue)), ("bytes", .integer(byteCount)), ("rate", .rounded(rate)),
                        ("p50", .integer(histogram.percentile(0.5))), ("p99", .integer(histogram.percentile(0.99))),
                        ("p999", .integer(histogram.percentile(0.999))), ("max", .integer(histogram.maximum)),
                        ("diskBytesPerWrite", perWrite.map { .rounded($0) } ?? .none),
                    ]))
            }
        }
        common.print([table.text])
        try common.publish("disk", findings, machine, [("writes", .list(rows))])
    }
}
