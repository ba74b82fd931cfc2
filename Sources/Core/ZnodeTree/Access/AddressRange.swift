internal import CoreTypes

/// The address range of an ACL entry with the scheme `ip`: an address with an optional prefix length.
struct AddressRange: Equatable {
    /// 4 or 16 bytes, in network order.
    let address: [UInt8]
    let bitCount: Int

    /// Parses forms such as `127.0.0.1`, `10.0.0.0/8`, `::1` and `fe80::/10`. Returns nil for invalid text.
    init?(_ text: RawSpan) {
        guard text.byteCount <= 64 else { return nil }
        var end = 0
        while end < text.byteCount, text.byte(at: end) != UInt8(ascii: "/") { end += 1 }
        guard let address = Self.address(text.extracting(first: end)),
            let bits = end == text.byteCount ? address.count * 8 : Self.number(text.extracting(droppingFirst: end + 1)),
            bits <= address.count * 8
        else { return nil }
        (self.address, bitCount) = (address, bits)
    }

    /// Whether the range contains an address of 4 or 16 bytes.
    func contains(_ other: RawSpan) -> Bool {
        guard other.byteCount == address.count else { return false }
        for bit in 0..<bitCount {
            let mask = UInt8(0x80) >> UInt8(bit % 8)
            let byte = other.byte(at: bit / 8)
            if (byte ^ address[bit / 8]) & mask != 0 { return false }
        }
        return true
    }

    private static func address(_ text: RawSpan) -> [UInt8]? {
        version4(text) ?? version6(String(decoding: [UInt8](copying: text), as: UTF8.self))
    }

    /// A decimal number up to 255.
    private static func number(_ text: RawSpan) -> Int? {
        var value = 0
        for offset in 0..<text.byteCount {
            let digit = Int(text.byte(at: offset) &- UInt8(ascii: "0"))
            value = value * 10 + digit
            guard digit < 10, value < 256 else { return nil }
        }
        return text.isEmpty ? nil : value
    }

    /// Avoids `String`, because every access check parses each `ip` entry.
    private static func version4(_ text: RawSpan) -> [UInt8]? {
        var (bytes, start) = ([UInt8](), 0)
        for end in 0...text.byteCount where end == text.byteCount || text.byte(at: end) == UInt8(ascii: ".") {
            guard end - start <= 3, let value = number(text.extracting(start..<end)) else { return nil }
            bytes.append(UInt8(value))
            start = end + 1
        }
        return bytes.count == 4 ? bytes : nil
    }

    private static func version6(_ text: String) -> [UInt8]? {
        let halves = text.split(separator: "::", omittingEmptySubsequences: false)
        guard halves.count <= 2, let head = groups(halves[0]) else { return nil }
        if halves.count == 1 { return head.count == 16 ? head : nil }
        guard let tail = groups(halves[1]), head.count + tail.count <= 14 else { return nil }
        return head + [UInt8](repeating: 0, count: 16 - head.count - tail.count) + tail
    }

    /// Parses IPv6 groups such as `a:b:c` into bytes. Empty text gives no bytes.
    private static func groups(_ text: Substring) -> [UInt8]? {
        if text.isEmpty { return [] }
        var bytes: [UInt8] = []
        for part in text.split(separator: ":", omittingEmptySubsequences: false) {
            guard !part.isEmpty, part.count <= 4, part.allSatisfy(\.isHexDigit), let value = UInt16(part, radix: 16)
            else {
                return nil
            }
            bytes.append(UInt8(value >> 8))
            bytes.append(UInt8(value & 0xFF))
        }
        return bytes.count <= 16 ? bytes : nil
    }
}
