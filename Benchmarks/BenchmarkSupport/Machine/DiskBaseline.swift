internal import CBenchmark
import Glibc

/// Measures the latency of raw synced writes on the disk that holds a directory.
package enum DiskBaseline {
    /// The method of syncing a write. Except for the growing modes, writes overwrite a zero-filled file, so that they
    /// do not change its metadata.
    package enum Mode: String, Sendable, CaseIterable {
        case directSynchronous = "O_DIRECT|O_DSYNC"
        case synchronous = "O_DSYNC"
        case fdatasync = "fdatasync"
        /// Like `fdatasync`, but the file remains in the page cache in the large folios created by filling it. The
        /// kernel may then write a whole 512 KiB folio for each small write.
        case cachedFdatasync = "fdatasync, file in the page cache"
        case growing = "growing file + fdatasync"
        case growingBy100Bytes = "growing by 100 B + fdatasync"

        /// True for the modes that begin with an empty file.
        package var isGrowing: Bool { self == .growing || self == .growingBy100Bytes }
    }

    package static let fileByteCount = 64 << 20

    /// Repeatedly writes and syncs `byteCount` bytes for `nanoseconds`, and returns the latencies.
    package static func measure(
        _ mode: Mode, byteCount: Int, directory: String, nanoseconds: UInt64
    ) throws -> LatencyHistogram {
        let log = try MinimalLog(path: directory + "/disk-floor", mode, byteCount: byteCount)
        return try LatencyHistogram(for: nanoseconds, log.write)
    }

    /// Writes `byteCount` zeros to the start of a file and syncs them. Evicts them from the page cache unless
    /// `isKeptInCache` is true.
    static func fillWithZeros(_ path: String, byteCount: Int, isKeptInCache: Bool = false) throws {
        let file = benchmark_open_file(path, 0, 0)
        guard file >= 0 else { throw BenchmarkError.system("open", path) }
        defer { close(file) }
        let zeros = [UInt8](repeating: 0, count: 1 << 20)
        var offset = 0
        while offset < byteCount {
            let count = min(zeros.count, byteCount - offset)
            let written = zeros.withUnsafeBytes { pwrite(file, $0.baseAddress, count, off_t(offset)) }
            guard written > 0 else { throw BenchmarkError.system("fill with zeros", path) }
            offset += written
        }
        guard fsync(file) == 0 else { throw BenchmarkError.system("fsync", path) }
        if !isKeptInCache { _ = posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED) }
    }
}
