import CoreTypes

/// Generated members of service records, from which a JSON object of any size is cut with one copy.
struct JSONCorpus: Sendable {
    static let shared = JSONCorpus()
    /// The size of `{"id":""}`.
    static let byteCountMin = 9

    private static let byteCount = 4 << 20
    private static let lastMemberStart = Array(#""id":""#.utf8)
    private static let digits = Array("0123456789abcdef".utf8)
    private static let comma = UInt8(ascii: ",")

    /// Members with distinct names. A comma follows each member, and occurs nowhere else.
    private var members: [UInt8] = []

    private init() {
        var random = SplitMix64(seed: 1)
        func number(_ limit: UInt64) -> UInt64 { random.next() % limit }
        var record = 0
        while members.count < Self.byteCount {
            let state = ["ONLINE", "ONLINE", "OFFLINE", "CONSUMING"][Int(number(4))]
            let fields =
                [
                    "address": "\"10.\(number(4)).\(number(256)).\(number(256)):\(8080 + number(4))\"",
                    "state": "\"\(state)\"", "updatedAt": "\(1_700_000_000_000 + number(1 << 30))",
                    "zone": "\"eu-west-\(1 + number(3))\"", "checksum": "\"\(String(random.next(), radix: 16))\"",
                    "enabled": "\(number(8) > 0)",
                ] as KeyValuePairs
            for (name, value) in fields { members += "\"shard\(record).\(name)\":\(value),".utf8 }
            record += 1
        }
    }

    /// Writes consecutive members from a random position, and a last member that takes the remaining space.
    func fill(_ value: UnsafeMutableRawBufferPointer, using generator: inout SplitMix64) {
        let space = min(value.count - Self.byteCountMin, members.count / 2)
        var start = Int(generator.next() % UInt64(members.count - space))
        while start > 0, members[start - 1] != Self.comma { start -= 1 }
        var end = start + space
        while end > start, members[end - 1] != Self.comma { end -= 1 }
        var offset = 0
        func append(_ bytes: ArraySlice<UInt8>) {
            bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: value[offset...]).copyMemory(from: $0) }
            offset += bytes.count
        }
        value[0] = UInt8(ascii: "{")
        offset = 1
        append(members[start..<end])
        append(Self.lastMemberStart[...])
        for index in offset..<value.count - 2 { value[index] = Self.digits[Int(generator.next() % 16)] }
        value[value.count - 2] = UInt8(ascii: "\"")
        value[value.count - 1] = UInt8(ascii: "}")
    }
}
