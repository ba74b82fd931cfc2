import Glibc

/// A sequence of encoded requests in an unlinked temporary file.
final class RequestSpool {
    struct Record {
        var operation: Operation
        /// The time of a transaction in milliseconds, or the number of children of a znode.
        var number: Int64
        var body: [UInt8]
    }

    private let file: UnsafeMutablePointer<FILE>
    private let directory: String
    /// The `errno` of the first failed write.
    private var failure: Int32?
    private(set) var count = 0
    private(set) var byteCount = 0

    init(directory: String) throws {
        let path = "\(directory)/spool-\(getpid())"
        guard let file = fopen(path, "w+xe") else { throw BenchmarkError.system("create", path) }
        unlink(path)
        (self.file, self.directory) = (file, directory)
    }

    deinit { fclose(file) }

    /// Appends a record. `forEachRecord` reports a failure.
    func append(_ record: Record) {
        let header = [Int64(record.operation.rawValue), record.number, Int64(record.body.count)]
        if fwrite(header, 8, 3, file) != 3 || fwrite(record.body, 1, record.body.count, file) != record.body.count {
            failure = failure ?? errno
        }
        count += 1
        byteCount += record.body.count
    }

    func forEachRecord(_ body: (Int, Record) throws -> Void) throws {
        guard failure == nil, fseek(file, 0, SEEK_SET) == 0 else {
            throw BenchmarkError.system("write a temporary file in", directory, code: failure ?? errno)
        }
        var header: [Int64] = [0, 0, 0]
        for index in 0..<count {
            let hasHeader = fread(&header, 8, 3, file) == 3
            var bytes = [UInt8](repeating: 0, count: hasHeader ? Int(header[2]) : 0)
            guard hasHeader, fread(&bytes, 1, bytes.count, file) == bytes.count,
                let operation = Operation(rawValue: Int32(header[0]))
            else { throw BenchmarkError.system("read a temporary file in", directory) }
            try body(index, Record(operation: operation, number: header[1], body: bytes))
        }
    }
}
