import Glibc

/// The cumulative use of all CPUs since boot, used to detect other load during a measurement.
package struct ProcessorUse: Sendable, Equatable {
    /// Time that any process or the kernel was running.
    package var busyNanoseconds: UInt64 = 0
    /// Steal time: time during which this virtual machine was runnable but the host did not run it.
    package var stolenNanoseconds: UInt64 = 0

    /// Reads /proc/stat; zeros where there is none.
    package static var now: ProcessorUse {
        ProcessorUse(stat: TextFile.read("/proc/stat") ?? "", ticksPerSecond: UInt64(sysconf(Int32(_SC_CLK_TCK))))
    }

    /// Parses the first line: user, nice, system, idle, iowait, irq, softirq and steal.
    init(stat text: String, ticksPerSecond: UInt64) {
        let fields = text.prefix { $0 != "\n" }.split(separator: " ").dropFirst().map { UInt64($0) ?? 0 }
        guard fields.count >= 8 else { return }
        let tick = 1_000_000_000 / max(1, ticksPerSecond)
        busyNanoseconds = (fields[0] + fields[1] + fields[2] + fields[5] + fields[6]) * tick
        stolenNanoseconds = fields[7] * tick
    }
}
