internal import CPosix
internal import SystemPackage

/// The CPUs and the memory available to a process: the machine's, or less if a container or another cgroup limits them.
package struct ResourceLimits: Sendable {
    /// At least one. A fractional quota is rounded up.
    package let processorCount: Int
    /// Includes the process's share of the page cache; nil if the system does not report it.
    package let memoryByteCount: Int?

    /// This process's limits when they were first needed.
    package static let current = ResourceLimits(onlineProcessorCount: Int(aviary_processor_count())) { path in
        (try? RealFileSystem().readStream(FilePath(path), byteCountMax: 65_536)).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// Takes the lowest of the machine's resources and all cgroup v1 and v2 limits.
    ///
    /// - Parameter text: returns a file's contents, or nil if the file does not exist.
    package init(onlineProcessorCount: Int, text: (_ path: String) -> String?) {
        func words(_ path: String) -> [Substring] { text(path)?.split(whereSeparator: \.isWhitespace) ?? [] }
        func numbers(_ path: String) -> [Int] { words(path).compactMap { Int($0) }.filter { $0 > 0 } }
        var processors = [onlineProcessorCount]
        // The first number is `MemTotal`, in KiB.
        var memory = numbers("/proc/meminfo").prefix(1).map { $0 * 1_024 }
        for folder in Self.folders(ofGroups: text("/proc/self/cgroup") ?? "") {
            for name in ["memory.max", "memory.high", "memory.limit_in_bytes"] { memory += numbers(folder + name) }
            var quota: [Int] = []
            for name in ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"] { quota += numbers(folder + name) }
            // Without a quota, only the period is a positive number.
            if quota.count == 2 { processors.append((quota[0] - 1) / quota[1] + 1) }
            for name in ["cpuset.cpus.effective", "cpuset.effective_cpus"] {
                processors += words(folder + name).map(Self.count(inList:))
            }
        }
        processorCount = max(processors.min() ?? 1, 1)
        memoryByteCount = memory.min()
    }

    /// Returns every level from the cgroup root down to the process's cgroup, for two reasons: a cgroup is also bound
    /// by its ancestors, and a container may have its own cgroup mounted as the root, whatever path is reported.
    private static func folders(ofGroups text: String) -> [String] {
        var folders: [String] = []
        for line in text.split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            var folder = fields[1].isEmpty ? "/sys/fs/cgroup/" : "/sys/fs/cgroup/\(fields[1])/"
            folders.append(folder)
            for group in fields[2].split(separator: "/") {
                folder += "\(group)/"
                folders.append(folder)
            }
        }
        return folders
    }

    /// Counts the CPUs in a list such as `0-3,8`.
    private static func count(inList list: Substring) -> Int {
        var total = 0
        for range in list.split(separator: ",") {
            let ends = range.split(separator: "-").compactMap { Int($0) }
            total += ends.count == 2 ? ends[1] - ends[0] + 1 : 1
        }
        return total
    }
}
