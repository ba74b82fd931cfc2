internal import SystemPackage

/// How much memory this process can have, its part of the page cache included: that of the machine, or the limit of its container.
package enum AllowedMemory {
    /// Bytes; nil where the system does not say.
    package static let byteCount: Int? = byteCount { path in
        (try? RealFileSystem().readStream(FilePath(path), byteCountMax: 65_536)).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// The least of all limits, of either version of control groups. A group is bound by those above it; and a container may see its
    /// own as the topmost one, whatever its name is.
    ///
    /// - Parameter text: what a file holds; nil if there is none.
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
