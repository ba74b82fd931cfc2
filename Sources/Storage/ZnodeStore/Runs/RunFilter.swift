internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// A Bloom filter over the keys of one run and over their parents. All bits of a key are in one block of 32 bytes, so a
/// test costs one cache miss. At most 0.15% of absent keys pass.
// Safe to share: the words do not change after `init`.
@safe final class RunFilter: @unchecked Sendable {
    /// The filter's memory, without a reference count. Valid while the filter exists.
    @safe struct Blocks {
        let words: UnsafeMutablePointer<UInt64>
        let count: Int

        @inline(__always)
        func block(of probe: Probe) -> UnsafeMutablePointer<UInt64> { unsafe words + probe.block(of: count) &* 4 }

        @inline(__always)
        func mayContain(_ probe: Probe) -> Bool {
            let block = unsafe block(of: probe)
            let low = unsafe probe.masks.0 & ~block[0] | probe.masks.1 & ~block[1]
            return unsafe low == 0 && probe.masks.2 & ~block[2] | probe.masks.3 & ~block[3] == 0
        }
    }

    /// The bits that one key sets, which are the same in every filter.
    struct Probe {
        let hash: UInt64
        let masks: (UInt64, UInt64, UInt64, UInt64)

        @inline(__always)
        init(hash: UInt64) {
            let bits = hash &* 0x9E37_79B9_7F4A_7C15
            func mask(_ shift: UInt64) -> UInt64 { 1 &<< (bits &>> shift) | 1 &<< (bits &>> (shift &+ 6)) }
            self.hash = hash
            masks = (mask(16), mask(28), mask(40), mask(52))
        }

        @inline(__always)
        func block(of count: Int) -> Int { Int(((hash >> 32) &* UInt64(truncatingIfNeeded: count)) >> 32) }
    }

    let blocks: Blocks

    private static let hashesPerBlock = 16
    /// Two rows of this size fit in a page under both LMDB 0.9 and 1.0.
    private static let blocksPerRow = 62

    private init(blockCount: Int) {
        let memory = UnsafeMutableRawPointer.allocate(byteCount: blockCount * 32, alignment: 64)
        let words = unsafe memory.initializeMemory(as: UInt64.self, repeating: 0, count: blockCount * 4)
        blocks = unsafe Blocks(words: words, count: blockCount)
    }

    deinit { unsafe blocks.words.deallocate() }

    convenience init(hashes: [UInt64]) {
        self.init(blockCount: hashes.count / Self.hashesPerBlock + 1)
        for hash in hashes {
            let probe = Probe(hash: hash)
            let block = unsafe blocks.block(of: probe)
            unsafe block[0] |= probe.masks.0
            unsafe block[1] |= probe.masks.1
            unsafe block[2] |= probe.masks.2
            unsafe block[3] |= probe.masks.3
        }
    }

    /// Reads the filter of a run from its system rows, and verifies their checksums.
    convenience init(
        of run: RunTable.Run, _ transaction: borrowing ReadTransaction, _ file: StoreFile
    ) throws(StoreError) {
        self.init(blockCount: run.filterBlockCount)
        let key = ByteBuilder(capacity: 4)
        for (index, words) in Self.rows(blockCount: blocks.count).enumerated() {
            Self.replace(key, slot: run.slot, index: index)
            guard let value = try file.systemValue(key.bytes, transaction),
                let payload = SystemRow.payload(key: key.bytes, value: value),
                payload.byteCount == words.count * 8
            else { throw StoreError(.damaged, file.path, "system, key \(key.bytes.hexadecimal): corrupt run filter") }
            for word in words {
                unsafe blocks.words[word] = payload.integer(at: (word - words.lowerBound) * 8, UInt64.self)
            }
        }
    }

    func write(slot: Int, _ transaction: inout WriteTransaction, _ system: Database) throws(LMDBError) {
        let (key, payload, value) = (ByteBuilder(capacity: 4), ByteBuilder(), ByteBuilder())
        for (index, words) in Self.rows(blockCount: blocks.count).enumerated() {
            Self.replace(key, slot: slot, index: index)
            payload.removeAll()
            for word in words { payload.append(littleEndian: unsafe blocks.words[word]) }
            SystemRow.encode(key: key.bytes, payload: payload.bytes, into: value)
            try transaction.put(system, key.bytes, value.bytes)
        }
    }

    static func remove(
        of run: RunTable.Run, _ transaction: inout WriteTransaction, _ system: Database
    ) throws(LMDBError) {
        let key = ByteBuilder(capacity: 4)
        for index in rows(blockCount: run.filterBlockCount).indices {
            replace(key, slot: run.slot, index: index)
            try transaction.remove(system, key.bytes)
        }
    }

    /// The first byte of the keys of the filter rows.
    static let keyPrefix = UInt8(ascii: "F")

    /// The indexes of the words in each row.
    private static func rows(blockCount: Int) -> [Range<Int>] {
        stride(from: 0, to: blockCount, by: blocksPerRow).map { ($0 * 4)..<(min($0 + blocksPerRow, blockCount) * 4) }
    }

    private static func replace(_ key: ByteBuilder, slot: Int, index: Int) {
        key.removeAll()
        key.append(bigEndian: keyPrefix)
        key.append(bigEndian: UInt8(slot))
        key.append(bigEndian: UInt16(index))
    }
}
