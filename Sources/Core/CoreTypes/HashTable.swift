/// A deterministic hash table: its behaviour, including iteration order, depends only on the operations applied to it.
///
/// The standard library seeds its tables per process, so their order must not affect replicated state. This table's
/// order may. It uses open addressing with linear probing and backward-shift removal, and is at most three quarters
/// full. The caller computes the hash, so a table with byte-string keys can be queried with a span, without a copy.
///
/// - Complexity: every access is O(1) on average, for hashes that are well mixed.
@usableFromInline
package struct HashTable<Key, Value> {
    @usableFromInline
    struct Slot {
        @usableFromInline var hash: UInt64
        @usableFromInline var key: Key
        @usableFromInline var value: Value

        @usableFromInline
        init(hash: UInt64, key: Key, value: Value) {
            self.hash = hash
            self.key = key
            self.value = value
        }
    }

    /// The buckets. Invariant: their number is zero or a power of two. Each element is in the bucket that its hash
    /// selects, or in a later one with no empty bucket in between.
    @usableFromInline var slots: [Slot?] = []
    @usableFromInline package internal(set) var count = 0

    @inlinable
    package init() {}

    @inlinable
    package var isEmpty: Bool { count == 0 }

    /// Returns the index of the element that has this hash and a matching key, or nil.
    @inlinable
    func index(hash: UInt64, matches: (Key) -> Bool) -> Int? {
        guard !slots.isEmpty else { return nil }
        let mask = slots.count - 1
        var index = Int(truncatingIfNeeded: hash) & mask
        while let slot = slots[index] {
            if slot.hash == hash && matches(slot.key) { return index }
            index = (index + 1) & mask
        }
        return nil
    }

    /// The value whose key has this hash and matches.
    @inlinable
    package func value(hash: UInt64, matches: (Key) -> Bool) -> Value? {
        guard let index = index(hash: hash, matches: matches) else { return nil }
        return slots[index]?.value
    }

    /// Returns the stored key that has this hash and matches. Useful when the stored key holds more information than
    /// the caller used to look it up.
    @inlinable
    package func key(hash: UInt64, matches: (Key) -> Bool) -> Key? {
        guard let index = index(hash: hash, matches: matches) else { return nil }
        return slots[index]?.key
    }

    /// Changes the matching value in place. Returns false if no element matches.
    @inlinable
    @discardableResult
    package mutating func update(hash: UInt64, matches: (Key) -> Bool, _ change: (inout Value) -> Void) -> Bool {
        guard let index = index(hash: hash, matches: matches), var slot = slots[index] else { return false }
        slots[index] = nil
        change(&slot.value)
        slots[index] = slot
        return true
    }

    /// Adds an element. The table must not already contain its key.
    @inlinable
    package mutating func insert(hash: UInt64, key: Key, value: Value) {
        if (count + 1) * 4 > slots.count * 3 { grow() }
        place(Slot(hash: hash, key: key, value: value))
        count += 1
    }

    /// Removes the element that has this hash and a matching key, and returns its value.
    @inlinable
    @discardableResult
    package mutating func remove(hash: UInt64, matches: (Key) -> Bool) -> Value? {
        guard var hole = index(hash: hash, matches: matches) else { return nil }
        let removed = slots[hole]?.value
        let mask = slots.count - 1
        slots[hole] = nil
        count -= 1
        // Shift the following elements back into the freed bucket, so that lookups do not stop early at it. Skip an
        // element if that would move it before the bucket that its hash selects.
        var index = (hole + 1) & mask
        while let slot = slots[index] {
            let home = Int(truncatingIfNeeded: slot.hash) & mask
            if (index - home) & mask >= (index - hole) & mask {
                slots[hole] = slot
                slots[index] = nil
                hole = index
            }
            index = (index + 1) & mask
        }
        return removed
    }

    /// Calls `body` with every element in table order. The same sequence of operations always gives the same order.
    @inlinable
    package func forEach<Failure: Error>(_ body: (Key, Value) throws(Failure) -> Void) throws(Failure) {
        for slot in slots {
            if let slot { try body(slot.key, slot.value) }
        }
    }

    @inlinable
    mutating func place(_ slot: Slot) {
        let mask = slots.count - 1
        var index = Int(truncatingIfNeeded: slot.hash) & mask
        while slots[index] != nil { index = (index + 1) & mask }
        slots[index] = slot
    }

    @usableFromInline
    mutating func grow() {
        let former = slots
        slots = Array(repeating: nil, count: max(16, former.count * 2))
        for slot in former {
            if let slot { place(slot) }
        }
    }
}

extension HashTable: Sendable where Key: Sendable, Value: Sendable {}
extension HashTable.Slot: Sendable where Key: Sendable, Value: Sendable {}

/// Mixes the bits of an integer well enough for a hash table. Source: the finalizer of `SplitMix64`.
@inlinable
package func mixedBits(_ value: UInt64) -> UInt64 {
    var mixed = value &+ 0x9E37_79B9_7F4A_7C15
    mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
    mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
    return mixed ^ (mixed >> 31)
}
