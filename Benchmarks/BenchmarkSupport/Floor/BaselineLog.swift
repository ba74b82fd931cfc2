internal import CBenchmark
import Glibc
import Synchronization

/// The log of the baseline server: a zero-filled file that a dedicated thread overwrites cyclically, with one
/// `O_DIRECT|O_DSYNC` write per group. It is never read.
///
/// The event loop owns the buffer being filled, and the thread owns the buffer being written. Ownership changes only in
/// `submit()` and after the thread reports that the group is durable. `work` and `isDone` order all accesses, so the
/// unchecked `Sendable` conformance is safe without a lock.
package final class BaselineLog: @unchecked Sendable {
    static let bufferByteCount = 8 << 20
    package static let fileByteCount = 256 << 20

    private let file: Int32
    private let fileByteCount: Int
    /// An eventfd that the event loop increments to wake the thread.
    private let work: Int32
    /// An eventfd that the thread increments to wake the event loop.
    let done: Int32
    private let isDone = Atomic<Bool>(true)
    private let failure = Atomic<Int32>(0)
    private let isStopped = Atomic<Bool>(false)
    private var buffers: (filling: UnsafeMutableRawPointer, writing: UnsafeMutableRawPointer)
    private var writingByteCount = 0
    private var offset = 0
    /// Bytes in the buffer that is being filled.
    private(set) var filledByteCount = 0
    /// True while the thread is writing a group.
    private(set) var isWriting = false

    init(path: String, fileByteCount: Int) throws {
        self.fileByteCount = max(fileByteCount, Self.bufferByteCount)
        try DiskBaseline.fillWithZeros(path, byteCount: self.fileByteCount)
        file = benchmark_open_file(path, 1, 1)
        guard file >= 0 else { throw BenchmarkError.system("open with O_DIRECT", path) }
        work = benchmark_wake_create(0)
        done = benchmark_wake_create(1)
        buffers = (
            .allocate(byteCount: Self.bufferByteCount, alignment: 4096),
            .allocate(byteCount: Self.bufferByteCount, alignment: 4096)
        )
        memset(buffers.filling, 0, Self.bufferByteCount)
        memset(buffers.writing, 0, Self.bufferByteCount)
    }

    deinit {
        for descriptor in [file, work, done] { close(descriptor) }
        buffers.filling.deallocate()
        buffers.writing.deallocate()
    }

    /// Adds bytes to the group being filled. Returns false if they do not fit.
    @inline(__always)
    func append(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard filledByteCount &+ bytes.count <= Self.bufferByteCount else { return false }
        UnsafeMutableRawBufferPointer(start: buffers.filling + filledByteCount, count: bytes.count).copyMemory(
            from: bytes)
        filledByteCount &+= bytes.count
        return true
    }

    /// Passes the filled buffer to the thread, which must be idle.
    func submit() {
        buffers = (filling: buffers.writing, writing: buffers.filling)
        writingByteCount = (filledByteCount + 4095) & ~4095
        filledByteCount = 0
        isWriting = true
        isDone.store(false, ordering: .releasing)
        var one: UInt64 = 1
        write(work, &one, 8)
    }

    /// Returns true once for each group, after the group has become durable.
    func takeCompletion() throws -> Bool {
        guard isWriting, isDone.load(ordering: .acquiring) else { return false }
        let code = failure.load(ordering: .relaxed)
        if code != 0 { throw BenchmarkError.system("write", "the floor server's log", code: code) }
        isWriting = false
        return true
    }

    /// Stops the thread once it is idle.
    func stop() {
        isStopped.store(true, ordering: .releasing)
        var one: UInt64 = 1
        write(work, &one, 8)
    }

    /// The body of the log thread.
    func run() {
        var count: UInt64 = 0
        while read(work, &count, 8) == 8, !isStopped.load(ordering: .acquiring) {
            if offset + writingByteCount > fileByteCount { offset = 0 }
            let written = pwrite(file, buffers.writing, writingByteCount, off_t(offset))
            if written != writingByteCount { failure.store(written < 0 ? errno : ENOSPC, ordering: .relaxed) }
            offset += writingByteCount
            isDone.store(true, ordering: .releasing)
            var one: UInt64 = 1
            write(done, &one, 8)
        }
    }
}
