internal import CBenchmark
import CoreTypes
import Glibc

/// Measures how many random reads of one page the disk completes when many are in flight.
enum RandomReadBaseline {
    private static let threadCount = 32
    private static let pageByteCount = 4096

    /// Reads random pages of a file, bypassing the page cache, and returns the reads per second of all threads.
    static func measure(_ path: String, nanoseconds: UInt64) throws -> Double {
        let file = benchmark_open_for_direct_reads(path)
        guard file >= 0 else { throw BenchmarkError.system("open for direct reads", path) }
        defer { close(file) }
        // Reading a hole at the end of a sparse file would not reach the disk.
        let byteCount = min(Int(lseek(file, 0, SEEK_END)), ScratchDirectory.byteCount(path))
        let pageCount = UInt64(max(1, byteCount / pageByteCount))
        let startedAt = monotonicNanoseconds()
        let threads = try (0..<threadCount).map { number in
            try WorkerThread<Int> {
                let page = UnsafeMutableRawPointer.allocate(byteCount: pageByteCount, alignment: pageByteCount)
                defer { page.deallocate() }
                var (generator, readCount) = (SplitMix64(seed: startedAt &+ UInt64(number)), 0)
                while monotonicNanoseconds() < startedAt + nanoseconds {
                    let offset = off_t(generator.next() % pageCount) * off_t(pageByteCount)
                    if pread(file, page, pageByteCount, offset) < 0 { throw BenchmarkError.system("read", path) }
                    readCount += 1
                }
                return readCount
            }
        }
        return perSecond(try threads.reduce(0) { try $0 + $1.value() }, since: startedAt)
    }
}
