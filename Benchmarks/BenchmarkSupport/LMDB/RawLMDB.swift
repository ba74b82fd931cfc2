internal import CLMDB

/// A thin wrapper around LMDB's C interface, used as the baseline for a store built on LMDB.
///
/// Several threads may read, but only one at a time may write. Every return code is checked, and errors name the failed call.
package final class RawLMDB: @unchecked Sendable {
    private var environment: OpaquePointer?
    private var database: MDB_dbi = 0
    /// The directory to remove when the value is destroyed.
    private let temporaryDirectory: String?

    /// Creates an empty environment with a map of `mapByteCount` bytes. `directory` is removed when the value is destroyed.
    init(directory: String, mapByteCount: Int) throws {
        temporaryDirectory = directory
        try ScratchDirectory.makeEmpty(directory)
        try open(directory, mapByteCount: mapByteCount)
    }

    /// Opens or creates an environment whose files outlive the value.
    package init(opening directory: String) throws {
        temporaryDirectory = nil
        try ScratchDirectory.make(directory)
        try open(directory, mapByteCount: 1 << 37)
    }

    private func open(_ directory: String, mapByteCount: Int) throws {
        try Self.check("mdb_env_create", mdb_env_create(&environment))
        try Self.check("mdb_env_set_mapsize", mdb_env_set_mapsize(environment, mapByteCount))
        try Self.check("mdb_env_open \(directory)", mdb_env_open(environment, directory, UInt32(MDB_NOTLS), 0o600))
        try write { try Self.check("mdb_dbi_open", mdb_dbi_open($0, nil, UInt32(MDB_CREATE), &database)) }
    }

    deinit {
        close()
        if let temporaryDirectory { ScratchDirectory.remove(temporaryDirectory) }
    }

    package func close() { mdb_env_close(environment.take()) }

    /// Runs `body` in a read transaction.
    package func read<Value>(_ body: (OpaquePointer?) throws -> Value) throws -> Value {
        var transaction: OpaquePointer?
        try Self.check("mdb_txn_begin", mdb_txn_begin(environment, nil, UInt32(MDB_RDONLY), &transaction))
        defer { mdb_txn_abort(transaction) }
        return try body(transaction)
    }

    /// Runs `body` in a write transaction, and commits it, which syncs twice.
    package func write(_ body: (OpaquePointer?) throws -> Void) throws {
        var transaction: OpaquePointer?
        try Self.check("mdb_txn_begin", mdb_txn_begin(environment, nil, 0, &transaction))
        defer { if let transaction { mdb_txn_abort(transaction) } }
        try body(transaction)
        try Self.check("mdb_txn_commit", mdb_txn_commit(transaction.take()))
    }

    /// Resets a read transaction and renews it at the latest state.
    func renew(_ transaction: OpaquePointer?) throws {
        mdb_txn_reset(transaction)
        try Self.check("mdb_txn_renew", mdb_txn_renew(transaction))
    }

    func put(
        _ transaction: OpaquePointer?, key: UnsafeMutableRawBufferPointer, value: UnsafeMutableRawBufferPointer,
        isAppend: Bool = false
    ) throws {
        var keyItem = MDB_val(mv_size: key.count, mv_data: key.baseAddress)
        var valueItem = MDB_val(mv_size: value.count, mv_data: value.baseAddress)
        let flags = isAppend ? UInt32(MDB_APPEND) : 0
        try Self.check("mdb_put", mdb_put(transaction, database, &keyItem, &valueItem, flags))
    }

    /// Looks up a key and returns the sum of the value's first and last bytes, which forces its pages to be read.
    @inline(__always)
    func get(_ transaction: OpaquePointer?, key: UnsafeMutableRawBufferPointer) throws -> Int {
        var keyItem = MDB_val(mv_size: key.count, mv_data: key.baseAddress)
        var valueItem = MDB_val()
        let code = mdb_get(transaction, database, &keyItem, &valueItem)
        guard code == 0, let bytes = valueItem.mv_data, valueItem.mv_size > 0 else {
            throw BenchmarkError("mdb_get: \(String(cString: mdb_strerror(code)))")
        }
        let first = bytes.load(as: UInt8.self)
        let last = bytes.load(fromByteOffset: valueItem.mv_size - 1, as: UInt8.self)
        return Int(first) &+ Int(last)
    }

    /// - Parameter replaces: whether the key may exist already.
    package func put(_ transaction: OpaquePointer?, key: [UInt8], value: [UInt8], replaces: Bool) throws {
        let code = key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                var keyItem = MDB_val(key)
                var valueItem = MDB_val(value)
                return mdb_put(transaction, database, &keyItem, &valueItem, replaces ? 0 : UInt32(MDB_NOOVERWRITE))
            }
        }
        try Self.check("mdb_put", code)
    }

    /// Returns the value of a key, if any. The bytes are valid until the transaction writes or ends.
    package func value(_ transaction: OpaquePointer?, key: UnsafeRawBufferPointer) throws -> UnsafeRawBufferPointer? {
        var keyItem = MDB_val(key)
        var valueItem = MDB_val()
        let code = mdb_get(transaction, database, &keyItem, &valueItem)
        guard code != MDB_NOTFOUND else { return nil }
        try Self.check("mdb_get", code)
        return valueItem.bytes
    }

    package func value(_ transaction: OpaquePointer?, key: [UInt8]) throws -> UnsafeRawBufferPointer? {
        try key.withUnsafeBytes { try value(transaction, key: $0) }
    }

    /// Passes the entries from the key `start` onward to `visit`, until it returns false.
    package func scan(
        _ transaction: OpaquePointer?, from start: [UInt8],
        _ visit: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws -> Bool
    ) throws {
        var cursor: OpaquePointer?
        try Self.check("mdb_cursor_open", mdb_cursor_open(transaction, database, &cursor))
        defer { mdb_cursor_close(cursor) }
        try start.withUnsafeBytes { start in
            var keyItem = MDB_val(start)
            var valueItem = MDB_val()
            var code = mdb_cursor_get(cursor, &keyItem, &valueItem, MDB_SET_RANGE)
            while code == 0, try visit(keyItem.bytes, valueItem.bytes) {
                code = mdb_cursor_get(cursor, &keyItem, &valueItem, MDB_NEXT)
            }
            if code != MDB_NOTFOUND { try Self.check("mdb_cursor_get", code) }
        }
    }

    private static func check(_ call: String, _ code: Int32) throws {
        guard code == 0 else { throw BenchmarkError("\(call): \(String(cString: mdb_strerror(code)))") }
    }
}

extension MDB_val {
    fileprivate init(_ bytes: UnsafeRawBufferPointer) {
        self.init(mv_size: bytes.count, mv_data: UnsafeMutableRawPointer(mutating: bytes.baseAddress))
    }

    fileprivate var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: mv_data, count: mv_size) }
}
