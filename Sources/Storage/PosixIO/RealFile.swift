internal import CPosix
internal import Synchronization
package import SystemPackage

/// A file of the operating system.
package final class RealFile: File {
    package let path: FilePath
    let descriptor: OwnedFileDescriptor
    /// The error number of the first failed write or sync; 0 if none has failed. Never reset.
    private let firstFailure = Atomic<Int32>(0)

    init(path: FilePath, systemPath: FilePath, options: FileOptions) throws(FileError) {
        self.path = path
        descriptor = try OwnedFileDescriptor(
            systemPath, flags: options.rawValue, for: options.contains(.create) ? .create : .open)
    }

    package func read(into bytes: inout MutableRawSpan, at offset: UInt64) throws(FileError) -> Int {
        let number = descriptor.rawValue
        let got = unsafe bytes.withUnsafeMutableBytes {
            unsafe aviary_read_at(number, $0.baseAddress, $0.count, offset)
        }
        if got < 0 { throw FileError(.read, path, offset: offset, errno: Errno(rawValue: Int32(-got))) }
        return got
    }

    package func write(_ bytes: RawSpan, at offset: UInt64) throws(FileError) {
        try refuseAfterFailure(.write, offset)
        let number = descriptor.rawValue
        let outcome = unsafe bytes.withUnsafeBytes {
            var written = 0
            return unsafe aviary_write_at(number, $0.baseAddress, $0.count, offset, &written)
        }
        try finish(.write, outcome, offset)
    }

    package func sync() throws(FileError) {
        try refuseAfterFailure(.sync, nil)
        try finish(.sync, aviary_sync_data(descriptor.rawValue), nil)
    }

    /// A writeback error counts as a failed sync.
    package func writeBack() throws(FileError) {
        try refuseAfterFailure(.sync, nil)
        try finish(.sync, aviary_write_back(descriptor.rawValue), nil)
    }

    package func writeOut(_ range: Range<Int>) throws(FileError) {
        try refuseAfterFailure(.sync, nil)
        try finish(.sync, aviary_write_out(descriptor.rawValue, UInt64(range.lowerBound), UInt64(range.count)), nil)
    }

    package func syncAll() throws(FileError) {
        try refuseAfterFailure(.sync, nil)
        try finish(.sync, aviary_sync_all(descriptor.rawValue), nil)
    }

    package func byteCount() throws(FileError) -> UInt64 {
        let count = aviary_byte_count(descriptor.rawValue)
        if count < 0 { throw FileError(.byteCount, path, errno: Errno(rawValue: Int32(-count))) }
        return UInt64(count)
    }

    package func resize(to byteCount: UInt64) throws(FileError) {
        try refuseAfterFailure(.resize, nil)
        try finish(.resize, aviary_resize(descriptor.rawValue, byteCount), nil)
    }

    package func allocate(byteCount: UInt64) throws(FileError) {
        try refuseAfterFailure(.allocate, nil)
        let outcome = aviary_allocate(descriptor.rawValue, byteCount)
        if outcome == -Errno.notSupported.rawValue || outcome == -Errno.noFunction.rawValue { return }
        try finish(.allocate, outcome, nil)
    }

    private func refuseAfterFailure(_ operation: FileOperation, _ offset: UInt64?) throws(FileError) {
        let failure = firstFailure.load(ordering: .acquiring)
        if failure != 0 { throw FileError(operation, path, offset: offset, errno: Errno(rawValue: failure)) }
    }

    private func finish(_ operation: FileOperation, _ outcome: Int32, _ offset: UInt64?) throws(FileError) {
        if outcome == 0 { return }
        _ = firstFailure.compareExchange(expected: 0, desired: -outcome, ordering: .acquiringAndReleasing)
        throw FileError(operation, path, offset: offset, errno: Errno(rawValue: -outcome))
    }
}

/// A file descriptor with one owner, closed when it goes out of scope.
package struct OwnedFileDescriptor: ~Copyable, Sendable {
    package let rawValue: Int32

    /// - Parameter flags: the bits of `FileOptions`, or `AVIARY_OPEN_DIRECTORY`.
    package init(_ path: FilePath, flags: Int32, for operation: FileOperation) throws(FileError) {
        rawValue = unsafe try path.perform(operation) { unsafe aviary_open($0, flags) }
    }

    deinit { _ = aviary_close(rawValue) }
}
