import Glibc

/// The cumulative resource use of a process, as the kernel reports it. Use `since` to compare two samples.
package struct ProcessUsage: Sendable {
    /// The CPU time of all threads, including exited ones. For a single thread, the resolution is 10 ms.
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

    /// Reads the /proc folder of a process or of one thread. Returns nil if it has exited.
    init?(folder: String) {
        guard let ticks = TextFile.read("\(folder)/stat").flatMap(Self.processorTicks) else { return nil }
        processorNanoseconds = ticks * (1_000_000_000 / UInt64(max(1, sysconf(Int32(_SC_CLK_TCK)))))
        let status = TextFile.read("\(folder)/status") ?? ""
        residentBytes = TextFile.number("VmRSS", in: status) * 1024
        anonymousBytes = TextFile.number("RssAnon", in: status) * 1024
        fileBytes = TextFile.number("RssFile", in: status) * 1024
        readTransfers(TextFile.read("\(folder)/io") ?? "")
        let threads = ScratchDirectory.names(in: "\(folder)/task")
        for status in threads.isEmpty ? [status] : threads.compactMap({ TextFile.read("\(folder)/task/\($0)/status") })
        {
            wakeUpCount += TextFile.number("voluntary_ctxt_switches", in: status)
            switchCount += TextFile.number("nonvoluntary_ctxt_switches", in: status)
        }
        switchCount += wakeUpCount
    }

    /// Parses the contents of /proc/PID/io. Missing values become zero.
    mutating func readTransfers(_ text: String) {
        writtenBytes = TextFile.number("write_bytes", in: text)
        readBytes = TextFile.number("read_bytes", in: text)
        readCallCount = TextFile.number("syscr", in: text)
        writeCallCount = TextFile.number("syscw", in: text)
    }

    /// Sums the usage of several processes, skipping any that have exited.
    package init(processes: [Int32]) {
        for process in processes {
            guard var usage = ProcessUsage(folder: "/proc/\(process)") else { continue }
            usage.processorNanoseconds = Self.processorClock(of: process) ?? usage.processorNanoseconds
            self = adding(earlier: usage)
            residentBytes += usage.residentBytes
            anonymousBytes += usage.anonymousBytes
            fileBytes += usage.fileBytes
        }
    }

    /// The CPU time of a process in nanoseconds. A light load uses too little for the ticks in /proc.
    private static func processorClock(of process: Int32) -> UInt64? {
        var clock = clockid_t()
        var time = timespec()
        guard clock_getcpuclockid(process, &clock) == 0, clock_gettime(clock, &time) == 0 else { return nil }
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }

    /// Returns the usage since an earlier sample. Memory values come from the later sample.
    package func since(_ earlier: ProcessUsage) -> ProcessUsage { combined(with: earlier) { $0 >= $1 ? $0 - $1 : 0 } }

    /// Returns the usage of two intervals. Memory values come from this one.
    func adding(earlier: ProcessUsage) -> ProcessUsage { combined(with: earlier, +) }

    private func combined(with earlier: ProcessUsage, _ combine: (UInt64, UInt64) -> UInt64) -> ProcessUsage {
        let counters: [WritableKeyPath<ProcessUsage, UInt64>] = [
            \.processorNanoseconds, \.writtenBytes, \.readBytes, \.switchCount, \.wakeUpCount, \.readCallCount,
            \.writeCallCount,
        ]
        var result = self
        for counter in counters {
            result[keyPath: counter] = combine(self[keyPath: counter], earlier[keyPath: counter])
        }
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
    package static var own: ProcessUsage { ProcessUsage(processes: [getpid()]) }

    /// Returns user plus system time from /proc/PID/stat. The parenthesized name may itself contain spaces and
    /// parentheses, so fields are counted from the last `)`.
    static func processorTicks(inStat text: String) -> UInt64? {
        guard let end = text.lastIndex(of: ")") else { return nil }
        let fields = text[text.index(after: end)...].split(separator: " ")
        guard fields.count > 12, let user = UInt64(fields[11]), let system = UInt64(fields[12]) else { return nil }
        return user + system
    }
}
