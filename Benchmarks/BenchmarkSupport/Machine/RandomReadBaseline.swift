internal import CBenchmark
import CoreTypes
import Glibc

/// Measures how many random reads of one page the disk completes when many are in flight.
enum RandomReadBaseline {
    private struct Extent {
        let file: Int32
        let firstPage: Int
        let pageCount: Int
    }

    private static let extentPageCount = 256
    private static let threadCount = 32
    private static let pageByteCount = 4096

    /// Reads random pages of a file, or of the files in a directory, bypassing the page cache. Returns the reads per
    /// second of all threads.
    static func measure(_ path: String, nanoseconds: UInt64) throws -> Double {
        _ = benchmark_raise_file_limit()
        let entries = ScratchDirectory.names(in: path).map { "\(path)/\($0)" }
        var files: [Int32] = []
        defer { for file in files { close(file) } }
        for entry in entries.isEmpty ? [path] : entries {
            let file = benchmark_open_for_direct_reads(entry)
            guard file >= 0 else { throw BenchmarkError.system("open for direct reads", entry) }
            files.append(file)
        }
        let extents = files.flatMap(extents(of:))
        guard !extents.isEmpty else { throw BenchmarkError("cannot measure direct reads: \(path) is empty") }
        let startedAt = monotonicNanoseconds()
        let threads = try (0..<threadCount).map { number in
            try WorkerThread<Int> {
                let page = UnsafeMutableRawPointer.allocate(byteCount: pageByteCount, alignment: pageByteCount)
                defer { page.deallocate() }
                var (generator, readCount) = (SplitMix64(seed: startedAt &+ UInt64(number)), 0)
                while monotonicNanoseconds() < startedAt + nanoseconds {
                    let extent = extents[Int(generator.next() % UInt64(extents.count))]
                    let offset = (extent.firstPage + Int(generator.next() % UInt64(extent.pageCount))) * pageByteCount
                    if pread(extent.file, page, pageByteCount, offset) < 0 { throw BenchmarkError.system("read", path) }
                    readCount += 1
                }
                return readCount
            }
        }
        return perSecond(try threads.reduce(0) { try $0 + $1.value() }, since: startedAt)
    }

    /// Splits a file into extents, so that its share of the reads follows its size.
    private static func extents(of file: Int32) -> [Extent] {
        var information = stat()
        fstat(file, &information)
        // Reading a hole at the end of a sparse file would not reach the disk.
        let pageCount = min(information.st_size, information.st_blocks * 512) / pageByteCount
        return stride(from: 0, to: pageCount, by: extentPageCount).map {
            Extent(file: file, firstPage: $0, pageCount: min(extentPageCount, pageCount - $0))
        }
    }
}
