internal import CBenchmark
import Glibc

/// A file that one thread repeatedly writes and syncs. It provides the disk baseline and the log of the minimal
/// programs.
final class MinimalLog {
    private let path: String
    private let mode: DiskBaseline.Mode
    private let file: Int32
    private let buffer: UnsafeMutableRawPointer
    private let byteCount: Int
    private var offset = 0

    /// - Parameter byteCount: the size of each write.
    init(path: String, _ mode: DiskBaseline.Mode = .directSynchronous, byteCount: Int = 4096) throws {
        unlink(path)
        // Unlink the open file, so that it disappears however the run ends.
        defer { unlink(path) }
        if !mode.isGrowing {
            try DiskBaseline.fillWithZeros(
                path, byteCount: DiskBaseline.fileByteCount, isKeptInCache: mode == .cachedFdatasync)
        }
        let isDirect = mode == .directSynchronous
        file = benchmark_open_file(path, isDirect ? 1 : 0, isDirect || mode == .synchronous ? 1 : 0)
        guard file >= 0 else { throw BenchmarkError.system("open (\(mode.rawValue))", path) }
        self.path = path
        self.mode = mode
        self.byteCount = mode == .growingBy100Bytes ? 100 : byteCount
        buffer = .allocate(byteCount: self.byteCount, alignment: 4096)
        memset(buffer, 0x5a, self.byteCount)
    }

    deinit {
        close(file)
        buffer.deallocate()
    }

    func write() throws {
        if !mode.isGrowing, offset + byteCount > DiskBaseline.fileByteCount { offset = 0 }
        guard pwrite(file, buffer, byteCount, off_t(offset)) == byteCount else {
            throw BenchmarkError.system("write \(byteCount) bytes (\(mode.rawValue)) to", path)
        }
        if mode != .directSynchronous, mode != .synchronous, fdatasync(file) != 0 {
            throw BenchmarkError.system("fdatasync", path)
        }
        offset += byteCount
    }
}
