internal import CoreTypes

/// A Bloom filter over the keys of one run and over their parents. All bits of a key are in one block of 32 bytes, so a
/// test costs one cache miss. At most 0.15% of absent keys pass.
// Safe to share: only `RunFilterBuilder` changes the words, before it publishes the filter.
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

    static let hashesPerBlock = 16
    static let blockByteCount = 32

    init(blockCount: Int) {
        let memory = UnsafeMutableRawPointer.allocate(byteCount: blockCount * Self.blockByteCount, alignment: 64)
        let words = unsafe memory.initializeMemory(as: UInt64.self, repeating: 0, count: blockCount * 4)
        blocks = unsafe Blocks(words: words, count: blockCount)
    }

    deinit { unsafe blocks.words.deallocate() }

    @inline(__always)
    func insert(_ hash: UInt64) {
        let probe = Probe(hash: hash)
        let block = unsafe blocks.block(of: probe)
        unsafe block[0] |= probe.masks.0
        unsafe block[1] |= probe.masks.1
        unsafe block[2] |= probe.masks.2
        unsafe block[3] |= probe.masks.3
    }

    /// The filter that the same hashes would give with `factor` times fewer blocks.
    func folded(by factor: Int) -> RunFilter {
        invariant(blocks.count.isMultiple(of: factor), "blocks must fold evenly")
        let small = RunFilter(blockCount: blocks.count / factor)
        for word in 0..<blocks.count * 4 {
            unsafe small.blocks.words[word / 4 / factor * 4 + word % 4] |= blocks.words[word]
        }
        return small
    }

    /// Copies a stored filter. Returns nil if it has no block.
    convenience init?(bytes: RawSpan) {
        guard bytes.byteCount >= Self.blockByteCount else { return nil }
        self.init(blockCount: bytes.byteCount / Self.blockByteCount)
        for word in 0..<blocks.count * 4 { unsafe blocks.words[word] = bytes.integer(at: word * 8, UInt64.self) }
    }

    var bytes: RawSpan {
        @_lifetime(borrow self)
        get {
            let start = unsafe UnsafeRawPointer(blocks.words)
            let bytes = unsafe RawSpan(_unsafeStart: start, byteCount: blocks.count * Self.blockByteCount)
            return unsafe _overrideLifetime(bytes, borrowing: self)
        }
    }
}
