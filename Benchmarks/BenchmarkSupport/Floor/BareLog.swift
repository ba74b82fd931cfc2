internal import CBenchmark
import Glibc

/// A file that is overwritten durably, round and round, by one thread: the log of the bare programs.
final class BareLog {
    private let path: String
    private let file: Int32
    private let buffer: UnsafeMutableRawPointer
    private let byteCount: Int
    private var offset = 0

    /// - Parameter byteCount: of each write; is rounded up to whole blocks.
    init(path: String, byteCount: Int = 4096) throws {
        unlink(path)
        try DiskFloor.fillWithZeros(path, byteCount: DiskFloor.fileByteCount)
        file = benchmark_open_file(path, 1, 1)
        let code = errno
        // It lives as long as it is open, however the run ends.
        unlink(path)
        guard file >= 0 else { throw BenchmarkError.system("open (O_DIRECT|O_DSYNC)", path, code: code) }
        self.path = path
        self.byteCount = min((byteCount + 4095) & ~4095, DiskFloor.fileByteCount)
        buffer = .allocate(byteCount: self.byteCount, alignment: 4096)
        memset(buffer, 0x5a, self.byteCount)
    }

    deinit {
        close(file)
        buffer.deallocate()
    }

    func write() throws {
        if offset + byteCount > DiskFloor.fileByteCount { offset = 0 }
        guard pwrite(file, buffer, byteCount, off_t(offset)) == byteCount else {
            throw BenchmarkError.system("write \(byteCount) bytes to", path)
        }
        offset += byteCount
    }
}
