/// Derives a znode's sequence counter, the number of children ever created, from what clients can see.
package enum SequenceCounter {
    /// A number further above a known counter is more likely a timestamp than a sequence number.
    package static let gapMax = 1_000_000

    /// `cversion` is creations plus deletions, and the child count is creations minus deletions. Their sum is unsigned,
    /// because `cversion` turns negative after about a billion creations.
    package static func of(cversion: Int32, childCount: Int) -> Int32 {
        Int32(UInt32(truncatingIfNeeded: Int(cversion) + childCount) / 2)
    }

    /// The lowest counter that cannot repeat the name of this znode; 0 unless the name ends in a sequence number.
    package static func after(_ path: [UInt8]) -> Int32 {
        let digits = path.suffix(10)
        guard digits.count == 10, digits.allSatisfy((UInt8(ascii: "0")...UInt8(ascii: "9")).contains),
            let number = Int32(String(decoding: digits, as: UTF8.self)), number < .max
        else { return 0 }
        return number + 1
    }
}
