internal import CBenchmark
import Glibc

/// A description of the machine, printed above the results because they are meaningless without it.
package struct MachineDescription: Sendable {
    package private(set) var lines: [String]
    /// The device's name, `vda1` for example; empty when there is none.
    private let device: String

    /// - Parameter directory: the absolute path of the run's data directory.
    package init(directory: String) {
        let information = TextFile.read("/proc/cpuinfo") ?? ""
        let processor = TextFile.value("model name", in: information) ?? "unknown processor"
        let virtual = information.contains(" hypervisor") ? " (virtual)" : ""
        let gibibytes = TextFile.number("MemTotal", in: TextFile.read("/proc/meminfo") ?? "") >> 20
        let kernel = TextFile.line("/proc/sys/kernel/osrelease") ?? "?"
        let clock = TextFile.line("/sys/devices/system/clocksource/clocksource0/current_clocksource") ?? "?"
        let mount = Self.findMount(of: directory, in: TextFile.read("/proc/self/mounts") ?? "")
        device = mount?.split(separator: " ").first?.split(separator: "/").last.map(String.init) ?? ""
        let base = String(device.reversed().drop { $0.isNumber }.reversed())
        let cache =
            [device, base].compactMap { TextFile.line("/sys/block/\($0)/queue/write_cache") }.first ?? "unknown"
        let count = sysconf(Int32(_SC_NPROCESSORS_ONLN))
        lines =
            [
                "\(count) x \(processor)\(virtual), \(gibibytes) GiB, Linux \(kernel), clock \(clock)",
                "disk: \(mount ?? "unknown file system"), write cache as the kernel sees it: \(cache)",
            ] + Self.buildWarnings
    }

    /// Marks this machine as only the load generator's, whose disk does not matter.
    package mutating func describeAsClient(of servers: String) {
        lines = ["servers: \(servers)", "load generator: \(lines[0])"] + Self.buildWarnings
    }

    /// Returns true for tmpfs and ramfs, where sync times are meaningless.
    package static func isMemory(_ directory: String) -> Bool {
        let temporary: UInt64 = 0x0102_1994
        let memory: UInt64 = 0x8584_58f6
        let kind = benchmark_file_system_kind(directory)
        return kind == temporary || kind == memory
    }

    /// Returns the total bytes that all processes have written to the device, or nil if it has no statistics.
    ///
    /// The per-process count in /proc is inaccurate for writes through the page cache, because a 4 KiB write is charged
    /// for its whole folio.
    package func writtenBytes() -> UInt64? {
        guard let text = TextFile.read("/sys/class/block/\(device)/stat") else { return nil }
        let fields = text.split { $0 == " " || $0 == "\n" }
        return fields.count > 6 ? UInt64(fields[6]).map { $0 * 512 } : nil
    }

    /// Returns the device, type and options of the innermost mount that contains `directory`.
    static func findMount(of directory: String, in mounts: String) -> String? {
        var best: (path: Substring, text: String)?
        for line in mounts.split(separator: "\n") {
            let fields = line.split(separator: " ")
            guard fields.count >= 4 else { continue }
            let path = fields[1]
            let isAbove = path == "/" || directory == path || directory.hasPrefix(path + "/")
            guard isAbove, path.count >= best?.path.count ?? 0 else { continue }
            best = (path, "\(fields[0]) \(fields[2]) (\(fields[3]))")
        }
        return best?.text
    }

    #if DEBUG
    private static let buildWarnings = [
        "a debug build: generator, floor and embedded store are too slow for times to count"
    ]
    #else
    private static let buildWarnings: [String] = []
    #endif

    /// The IDs of the CPUs that this process may run on.
    static var allowedProcessors: [Int] {
        let list = TextFile.value("Cpus_allowed_list", in: TextFile.read("/proc/self/status") ?? "") ?? ""
        return list.split(separator: ",").flatMap { range in
            let ends = range.split(separator: "-").compactMap { Int($0) }
            return stride(from: ends.first ?? 0, through: ends.last ?? -1, by: 1)
        }
    }
}
