import PosixIO
import Testing

@Suite("The resources available to a process")
struct ResourceLimitsTests {
    @Test(
        "memory is the lowest of the machine's RAM and its cgroup limits",
        arguments: [
            ("", [:], 8_192_000),
            ("0::/a/b", ["a/b/memory.max": "max"], 8_192_000),
            ("0::/a/b", ["a/b/memory.max": "5000", "a/memory.max": "4000", "c/memory.max": "1"], 4_000),
            ("0::/a", ["a/memory.max": "5000", "a/memory.high": "3000"], 3_000),
            ("0::/", ["memory.max": "5000"], 5_000),
            ("5:cpu:/c\n4:memory:/docker/a:b\n0::/", ["memory/memory.limit_in_bytes": "6000"], 6_000),
            ("4:memory:/a", ["memory/a/memory.limit_in_bytes": "9223372036854771712"], 8_192_000),
        ] as [(String, [String: String], Int)])
    func memory(groups: String, limits: [String: String], expected: Int) {
        #expect(resources(groups, limits).memoryByteCount == expected)
    }

    @Test(
        "CPUs are the lowest of the machine's, the quotas and the CPU sets",
        arguments: [
            ("0::/", ["cpu.max": "max 100000", "cpuset.cpus.effective": ""], 64),
            ("0::/", ["cpu.max": "50000 100000"], 1),
            ("0::/a/b", ["a/cpu.max": "250000 100000", "a/b/cpu.max": "800000 100000"], 3),
            ("0::/", ["cpu.max": "800000 100000", "cpuset.cpus.effective": "0-3,8"], 5),
            ("2:cpu,cpuacct:/a", ["cpu,cpuacct/cpu.cfs_quota_us": "2000", "cpu,cpuacct/cpu.cfs_period_us": "1000"], 2),
            ("2:cpu:/", ["cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "1000"], 64),
            ("3:cpuset:/a", ["cpuset/a/cpuset.effective_cpus": "7"], 1),
        ] as [(String, [String: String], Int)])
    func processors(groups: String, limits: [String: String], expected: Int) {
        #expect(resources(groups, limits).processorCount == expected)
    }

    private func resources(_ groups: String, _ limits: [String: String]) -> ResourceLimits {
        var files = ["/proc/meminfo": "MemTotal:    8000 kB\nMemFree: 1 kB\n", "/proc/self/cgroup": groups + "\n"]
        for (name, limit) in limits { files["/sys/fs/cgroup/" + name] = limit + "\n" }
        return ResourceLimits(onlineProcessorCount: 64) { files[$0] }
    }

    @Test("memory is known here, and unknown where nothing can be read")
    func known() {
        #expect(ResourceLimits.current.memoryByteCount ?? 0 > 1 << 20)
        #expect(ResourceLimits(onlineProcessorCount: 1, text: { _ in nil }).memoryByteCount == nil)
    }
}
