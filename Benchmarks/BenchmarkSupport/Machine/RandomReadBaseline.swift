internal import CBenchmark
import CoreTypes
import Glibc

/// Measures how many random reads of one page the disk completes when many are in flight.
enum RandomReadBaseline {
    private static let threadCount = 32
    private static let pageByteCount = 4096

    /// The result of one thread. Only that thread writes it, and the thread is joined before it is read.
    private final class Tally {
        var readCount = 0
        var failure: BenchmarkError?
    }

    /// Reads random pages of a file, bypassing the page cache, and returns the reads per second of all threads.
    static func measure(_ path: String, nanoseconds: UInt64) throws -> Double {
        let file = benchmark_open_for_direct_reads(path)
        guard file >= 0 else { throw BenchmarkError.system("open for direct reads", path) }
        defer { close(file) }
        // Reading a hole at the end of a sparse file would not reach the disk.
        let byteCount = min(Int(lseek(file, 0, SEEK_END)), ScratchDirectory.byteCount(path))
        let pageCount = UInt64(max(1, byteCount / pageByteCount))
        let tallies = (0..<threadCount).map { _ in Tally() }
        let startedAt = monotonicNanoseconds()
        do {
            var threads: [WorkerThread] = []
            defer { for thread in threads { thread.join() } }
            for (number, tally) in tallies.enumerated() {
                threads.append(
                    try WorkerThread {
                        let page = UnsafeMutableRawPointer.allocate(byteCount: pageByteCount, alignment: pageByteCount)
                        defer { page.deallocate() }
                        var generator = SplitMix64(seed: startedAt &+ UInt64(number))
                        while monotonicNanoseconds() < startedAt + nanoseconds, tally.failure == nil {
                            let offset = off_t(generator.next() % pageCount) * off_t(pageByteCount)
                            if pread(file, page, pageByteCount, offset) < 0 { tally.failure = .system("read", path) }
                            tally.readCount += 1
                        }
                    })
            }
        }
        if let failure = tallies.compactMap(\.failure).first { throw failure }
        return Double(tallies.reduce(0) { $0 + $1.readCount }) * 1e9 / Double(monotonicNanoseconds() - startedAt)
    }
}
