import CoreTypes

/// Measures raw LMDB with keys and rows like those of a znode tree. Rates are in operations per second.
package final class LMDBBaseline {
    /// The key layout used to find a znode.
    package enum KeyStyle: String, Sendable, CaseIterable {
        /// The full path, such as `/bench/d00012/k00012345`. Needs one lookup.
        case path
        /// The parent's eight-byte ID followed by the name. Needs one lookup per path component; only the last is
        /// measured.
        case parentAndName
    }

    private let style: KeyStyle
    private let lmdb: RawLMDB
    private let keyCount: Int
    private let key: UnsafeMutableRawBufferPointer
    private let value: UnsafeMutableRawBufferPointer
    private var generator = SplitMix64(seed: 1)

    /// - Parameter directory: the parent of the temporary database, which grows to about 250 bytes per key.
    package init(_ style: KeyStyle, in directory: String, keyCount: Int, rowByteCount: Int) throws {
        self.style = style
        self.keyCount = keyCount
        lmdb = try RawLMDB(
            directory: "\(directory)/lmdb-floor", mapByteCount: max(1 << 30, keyCount * rowByteCount * 8))
        key = .allocate(byteCount: style == .path ? 23 : 17, alignment: 8)
        value = .allocate(byteCount: rowByteCount, alignment: 8)
        value.copyBytes(from: LoadPlan.value(byteCount: rowByteCount))
        let path = try Array(KeySpace(keyCount: keyCount).path(0).utf8)
        key.copyBytes(from: style == .path ? path : [UInt8](repeating: 0, count: 8) + path.suffix(9))
    }

    deinit {
        key.deallocate()
        value.deallocate()
    }

    /// Overwrites the digits in the key buffer to select key `number`.
    @inline(__always)
    private func aim(_ number: Int) {
        let digits = DecimalDigits.eight(UInt32(number))
        switch style {
        case .path:
            key.storeBytes(of: digits.littleEndian, toByteOffset: 15, as: UInt64.self)
            let directory = DecimalDigits.eight(UInt32(number / KeySpace.directoryKeyCount)) >> 24
            key.storeBytes(of: UInt32(truncatingIfNeeded: directory), toByteOffset: 8, as: UInt32.self)
            key.storeBytes(of: UInt8(truncatingIfNeeded: directory >> 32), toByteOffset: 12, as: UInt8.self)
        case .parentAndName:
            let parent = UInt64(number / KeySpace.directoryKeyCount + 100)
            key.storeBytes(of: parent.bigEndian, as: UInt64.self)
            key.storeBytes(of: digits.littleEndian, toByteOffset: 9, as: UInt64.self)
        }
    }

    /// Loads all keys in order, in transactions of 10,000.
    package func load() throws -> Double {
        let startedAt = monotonicNanoseconds()
        for first in stride(from: 0, to: keyCount, by: 10_000) {
            try lmdb.write { transaction in
                for number in first..<min(first + 10_000, keyCount) {
                    aim(number)
                    try lmdb.put(transaction, key: key, value: value, isAppend: true)
                }
            }
        }
        return perSecond(keyCount, since: startedAt)
    }

    /// Looks up random keys within one read transaction.
    package func get(nanoseconds: UInt64) throws -> Double {
        try readRate(nanoseconds) { transaction in
            aim(anyKey())
            return try lmdb.get(transaction, key: key)
        }
    }

    /// Looks up a random key before each `step`, within one read transaction. Returns the combined latencies.
    func timesOfGet(nanoseconds: UInt64, then step: () throws -> Void) throws -> LatencyHistogram {
        try lmdb.read { transaction in
            try LatencyHistogram(for: nanoseconds) {
                aim(anyKey())
                _ = try lmdb.get(transaction, key: key)
                try step()
            }
        }
    }

    /// Looks up random keys from an array of strings, as the embedded benchmark does. Both sides of the comparison then
    /// pay the same cost for loading a string from memory.
    package func get(paths: [String], nanoseconds: UInt64) throws -> Double {
        try readRate(nanoseconds) { transaction in
            let path = paths[anyKey()]
            let isCopied: Void? = path.utf8.withContiguousStorageIfAvailable { key.copyBytes(from: $0) }
            guard isCopied != nil else { throw BenchmarkError("a path is not stored as contiguous UTF-8") }
            return try lmdb.get(transaction, key: key)
        }
    }

    /// Looks up random keys, renewing the read transaction before each lookup.
    package func renewAndGet(nanoseconds: UInt64) throws -> Double {
        try readRate(nanoseconds) { transaction in
            aim(anyKey())
            try lmdb.renew(transaction)
            return try lmdb.get(transaction, key: key)
        }
    }

    /// Overwrites random keys, `count` per synced transaction.
    package func put(perTransaction count: Int, nanoseconds: UInt64) throws -> Double {
        let startedAt = monotonicNanoseconds()
        var done = 0
        while monotonicNanoseconds() - startedAt < nanoseconds {
            try commit(keyCount: count)
            done += count
        }
        return perSecond(done, since: startedAt)
    }

    /// Overwrites `count` random keys in one synced transaction.
    func commit(keyCount count: Int) throws {
        try lmdb.write { transaction in
            for _ in 0..<count {
                aim(anyKey())
                try lmdb.put(transaction, key: key, value: value)
            }
        }
    }

    private func anyKey() -> Int {
        Int(truncatingIfNeeded: ((generator.next() >> 32) &* UInt64(keyCount)) >> 32)
    }

    private func readRate(_ nanoseconds: UInt64, _ body: (OpaquePointer?) throws -> Int) throws -> Double {
        try lmdb.read { transaction in
            let startedAt = monotonicNanoseconds()
            var (done, sum) = (0, 0)
            while monotonicNanoseconds() - startedAt < nanoseconds {
                for _ in 0..<1000 { sum &+= try body(transaction) }
                done += 1000
            }
            guard sum != 0 else { throw BenchmarkError("LMDB returned empty values") }
            return perSecond(done, since: startedAt)
        }
    }
}
