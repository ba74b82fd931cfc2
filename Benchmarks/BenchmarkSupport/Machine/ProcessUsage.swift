import Glibc

/// The cumulative resource use of a process, as the kernel reports it. Use `since` to compare two samples.
package struct ProcessUsage: Sendable {
    /// The CPU time of all threads, including exited ones. The kernel's resolution is 10 ms.
    package var processorNanoseconds: UInt64 = 0
    package var residentBytes: UInt64 = 0
    package var anonymousBytes: UInt64 = 0
    package var fileBytes: UInt64 = 0
    /// Bytes that the process made the block layer write.
    package var writtenBytes: UInt64 = 0
    /// Bytes that the process made the block layer read.
    var readBytes: UInt64 = 0
    /// The voluntary and involuntary context switches of the live threads.
    package var switchCount: UInt64 = 0
    /// The voluntary context switches only, which other load on the machine affects less.
    package var wakeUpCount: UInt64 = 0
    /// The system calls of the `read` and `write` families, on both files and sockets. Excludes `recv`, `send` and
    /// polling.
    package var readCallCount: UInt64 = 0
    package var writeCallCount: UInt64 = 0

    package init() {}

    /// Reads /proc; nil when the process is gone.
    package init?(process: Int32) {
        let folder = "/proc/\(process)"
        guard let stat = TextFile.read("\(folder)/stat"), let ticks = Self.processorTicks(inStat: stat) else {
            return nil
        }
        processorNanoseconds = ticks * (1_000_000_000 / UInt64(max(1, sysconf(Int32(_SC_CLK_TCK)))))
        let status = TextFile.read("\(folder)/status") ?? ""
        residentBytes = (TextFile.number("VmRSS", in: status) ?? 0) * 1024
        anonymousBytes = (TextFile.number("RssAnon", in: status) ?? 0) * 1024
        fileBytes = (TextFile.number("RssFile", in: status) ?? 0) * 1024
        readTransfers(TextFile.read("\(folder)/io") ?? "")
        for thread in Self.threads(of: folder) {
            let status = TextFile.read("\(folder)/task/\(thread)/status") ?? ""
            wakeUpCount += TextFile.number("voluntary_ctxt_switches", in: status) ?? 0
            switchCount += TextFile.number("nonvoluntary_ctxt_switches", in: status) ?? 0
        }
        switchCount += wakeUpCount
    }

    /// Parses the contents of /proc/PID/io. Missing values become zero.
    mutating func readTransfers(_ text: String) {
        writtenBytes = TextFile.number("write_bytes", in: text) ?? 0
        readBytes = TextFile.number("read_bytes", in: text) ?? 0
        readCallCount = TextFile.number("syscr", in: text) ?? 0
        writeCallCount = TextFile.number("syscw", in: text) ?? 0
    }

    /// Sums the usage of several processes, skipping any that have exited.
    package init(processes: [Int32]) {
        for process in processes {
            guard let usage = ProcessUsage(process: process) else { continue }
            self = ProcessUsage(
                self, usage, +)
        }
    }

    private init(_ left: ProcessUsage, _ right: ProcessUsage, _ combine: (UInt64, UInt64) -> UInt64) {
        processorNanoseconds = combine(left.processorNanoseconds, right.processorNanoseconds)
        residentBytes = combine(left.residentBytes, right.residentBytes)
        anonymousBytes = combine(left.anonymousBytes, right.anonymousBytes)
        fileBytes = combine(left.fileBytes, right.fileBytes)
        writtenBytes = combine(left.writtenBytes, right.writtenBytes)
        readBytes = combine(left.readBytes, right.readBytes)
        switchCount = combine(left.switchCount, right.switchCount)
        wakeUpCount = combine(left.wakeUpCount, right.wakeUpCount)
        readCallCount = combine(left.readCallCount, right.readCallCount)
        writeCallCount = combine(left.writeCallCount, right.writeCallCount)
    }

    /// Returns the usage since an earlier sample. Memory values come from the later sample.
    package func since(_ earlier: ProcessUsage) -> ProcessUsage { combined(with: earlier) { $0 >= $1 ? $0 - $1 : 0 } }

    /// Returns the usage of two intervals. Memory values come from this one.
    func adding(earlier: ProcessUsage) -> ProcessUsage { combined(with: earlier, +) }

    private func combined(with earlier: ProcessUsage, _ combine: (UInt64, UInt64) -> UInt64) -> ProcessUsage {
        var result = ProcessUsage(self, earlier, combine)
        result.residentBytes = residentBytes
        result.anonymousBytes = anonymousBytes
        result.fileBytes = fileBytes
        return result
    }

    /// The total anonymous memory of some processes. Unlike a full sample, this is cheap enough not to disturb a
    /// measurement of latency.
    static func anonymousByteCount(of processes: [Int32]) -> Int {
        processes.reduce(0) { total, process in
            // The second and third fields are the resident pages, and those of them that are shared or belong to files.
            let pages = (TextFile.read("/proc/\(process)/statm") ?? "").split(separator: " ").compactMap { Int($0) }
            return pages.count < 3 ? total : total + (pages[1] - pages[2]) * Int(getpagesize())
        }
    }

    /// This process.
    package static var own: ProcessUsage { ProcessUsage(process: getpid()) ?? ProcessUsage() }

    /// Returns user plus system time from /proc/PID/stat. The parenthesized name may itself contain spaces and
    /// parentheses, so fields are counted from the last `)`.
    static func processorTicks(inStat text: String) -> UInt64? {
        guard let end = text.lastIndex(of: ")") else { return nil }
        let fields = text[text.index(after: end)...].split(separator: " ")
        guard fields.count > 12, let user = UInt64(fields[11]), let system = UInt64(fields[12]) else { return nil }
        return user + system
    }

    static func threads(of folder: String) -> [String] {
        guard let directory = opendir("\(folder)/task") else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name.first?.isNumber == true { names.append(name) }
        }
        return names
    }
}
