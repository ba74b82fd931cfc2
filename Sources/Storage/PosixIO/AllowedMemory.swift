internal import SystemPackage

/// The memory available to this process, including its share of the page cache: the machine's RAM or the container's
/// limit.
package enum AllowedMemory {
    /// The limit in bytes; nil if the system does not report it.
    package static let byteCount: Int? = byteCount { path in
        (try? RealFileSystem().readStream(FilePath(path), byteCountMax: 65_536)).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// Returns the lowest of the machine's RAM and all cgroup v1 and v2 limits. Checks every level from the cgroup root
    /// down to the process's cgroup, for two reasons: a cgroup is also bound by its ancestors, and a container may have
    /// its own cgroup mounted as the root, whatever path `/proc/self/cgroup` reports.
    ///
    /// - Parameter text: returns a file's contents, or nil if the file does not exist.
    package static func byteCount(text: (_ path: String) -> String?) -> Int? {
        func lines(_ path: String) -> [Substring] { text(path)?.split(separator: "\n") ?? [] }
        var limits = lines("/proc/meminfo").filter { $0.hasPrefix("MemTotal:") }.compactMap { line in
            Int(line.filter(\.isNumber)).map { $0 * 1_024 }
        }
        for line in lines("/proc/self/cgroup") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1].split(separator: ",").contains("memory") else {
                continue
            }
            let (top, names) =
                fields[1].isEmpty
                ? ("/sys/fs/cgroup", ["memory.max", "memory.high"])
                : ("/sys/fs/cgroup/memory", ["memory.limit_in_bytes"])
            let groups = fields[2].split(separator: "/")
            for depth in 0...groups.count {
                let folder = groups.prefix(depth).reduce(top) { "\($0)/\($1)" }
                limits += names.compactMap { lines("\(folder)/\($0)").first.flatMap { Int($0) } }
            }
        }
        return limits.min()
    }
}
