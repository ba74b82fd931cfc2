import CoreTypes

/// An order-dependent hash of all events of a run. Equal seeds must give equal hashes.
package struct TraceHash: Hashable, Sendable {
    package private(set) var value: UInt64 = 0

    package init() {}

    package mutating func add(_ number: UInt64) { value = mixedBits(mixedBits(value) &+ number) }

    /// Adds the bytes and their count to the hash. The count makes the hash depend on where one network frame ends and
    /// the next begins.
    package mutating func add(_ bytes: [UInt8]) {
        add(UInt64(bytes.count))
        var word: UInt64 = 0
        for (index, byte) in bytes.enumerated() {
            word = word << 8 | UInt64(byte)
            if index % 8 == 7 {
                add(word)
                word = 0
            }
        }
        if bytes.count % 8 != 0 { add(word) }
    }
}
