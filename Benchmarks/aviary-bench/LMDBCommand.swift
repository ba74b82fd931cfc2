import ArgumentParser
import BenchmarkSupport
import CoreTypes
import ToolOutput

/// Measures the LMDB baselines.
struct LMDBCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lmdb",
        abstract: "Measure raw LMDB gets and puts with keys and rows like the store's.",
        discussion: """
            Uses LMDB's C interface from one thread, with fully synced commits. Two key layouts are measured: the \
            full path, which finds a znode with one lookup, and (parent, name), which needs one lookup per path \
            component.
            """)

    @Option(help: "Number of rows.")
    var keys = 1_000_000
    @Option(
        name: .customLong("row-bytes"), help: "Row size in bytes. The default models 100 bytes of data plus metadata.")
    var rowByteCount = 140
    @Option(help: "Seconds to measure each operation.")
    var seconds = 2.0
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(seconds, in: 0.001...86_400, "--seconds")
        try check(keys, in: 1...50_000_000, "--keys")
        try check(rowByteCount, in: 1...2000, "--row-bytes")
    }

    func run() throws {
        let directory = try common.prepareDirectory()
        let machine = MachineDescription(directory: directory)
        common.print(machine.lines + ["\(keys) rows of \(rowByteCount) bytes", ""])
        let nanoseconds = UInt64(seconds * 1e9)
        var table = TextTable(["keys", "operation", "rate"], leftCount: 2)
        var findings = Findings()
        var rows: [JSONValue] = []
        for style in LMDBBaseline.KeyStyle.allCases {
            ProgressReporter.step("measuring key layout \(style.rawValue)")
            func add(_ name: String, _ rate: Double) {
                table.add([style.rawValue, name, Format.rate(rate)])
                findings.add(name, style.rawValue, "rate", .perSecond, [rate])
                rows.append(
                    .object([("keys", .text(style.rawValue)), ("operation", .text(name)), ("rate", .rounded(rate))]))
            }
            let floor = try LMDBBaseline(style, in: directory, keyCount: keys, rowByteCount: rowByteCount)
            add("load in key order, 10,000 a commit", try floor.load())
            add("get, random keys", try floor.get(nanoseconds: nanoseconds))
            add("renew the transaction and get", try floor.renewAndGet(nanoseconds: nanoseconds))
            for count in [1, 100, 10_000] {
                add(
                    "put, random keys, \(count) a commit",
                    try floor.put(perTransaction: count, nanoseconds: nanoseconds))
            }
        }
        common.print([table.text])
        try common.publish("lmdb", findings, machine, [("figures", .list(rows))])
    }
}
