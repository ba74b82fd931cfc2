import PosixIO
import Testing

@Suite("The memory available to a process")
struct AllowedMemoryTests {
    @Test(
        "is the lowest of the machine's RAM and its cgroup limits",
        arguments: [
            ("", [:], 8_192_000),
            ("0::/a/b", ["a/b/memory.max": "max"], 8_192_000),
            ("0::/a/b", ["a/b/memory.max": "5000", "a/memory.max": "4000", "c/memory.max": "1"], 4_000),
            ("0::/a", ["a/memory.max": "5000", "a/memory.high": "3000"], 3_000),
            ("0::/", ["memory.max": "5000"], 5_000),
            ("5:cpu:/c\n4:memory:/docker/a:b\n0::/", ["memory/memory.limit_in_bytes": "6000"], 6_000),
            ("4:memory:/a", ["memory/a/memory.limit_in_bytes": "9223372036854771712"], 8_192_000),
        ] as [(String, [String: String], Int)])
    func least(groups: String, limits: [String: String], expected: Int) {
        var files = ["/proc/meminfo": "MemTotal:    8000 kB\nMemFree: 1 kB\n", "/proc/self/cgroup": groups + "\n"]
        for (name, limit) in limits { files["/sys/fs/cgroup/" + name] = limit + "\n" }
        #expect(AllowedMemory.byteCount { files[$0] } == expected)
    }

    @Test("is known here, and unknown where nothing can be read")
    func known() {
        #expect(AllowedMemory.byteCount ?? 0 > 1 << 20)
        #expect(AllowedMemory.byteCount { _ in nil } == nil)
    }
}
