import CoreTypes
import Foundation

/// A record with every kind of `Codable` value.
struct SampleRecord: Codable {
    enum Action: Codable {
        case run(count: Int, String)
        case stop
    }

    enum Color: String, Codable { case red, green }

    class Base: Codable {
        var inherited = 1
    }

    /// Uses the containers in the ways that a hand-written conformance can.
    final class Custom: Base {
        private enum Key: String, CodingKey { case twice, nested, first, second, mixed, naïve }

        var numbers: [Int] = []
        var words: [String] = []

        override init() { super.init() }

        required init(from decoder: any Decoder) throws {
            let members = try decoder.container(keyedBy: Key.self)
            var mixed = try members.nestedUnkeyedContainer(forKey: .mixed)
            _ = try (mixed.decode(Int128.self), mixed.decode(UInt128.self))
            while !mixed.isAtEnd {
                if try mixed.decodeNil() { continue }
                if let number = try? mixed.decode(Int.self) {
                    numbers.append(number)
                } else {
                    words.append(try mixed.decode(String.self))
                }
            }
            _ = try members.nestedContainer(keyedBy: Key.self, forKey: .nested).decode(Bool.self, forKey: .second)
            _ = try members.decode(Int.self, forKey: .naïve)
            try super.init(from: members.superDecoder())
        }

        override func encode(to encoder: any Encoder) throws {
            var members = encoder.container(keyedBy: Key.self)
            var mixed = members.nestedUnkeyedContainer(forKey: .mixed)
            var nested = members.nestedContainer(keyedBy: Key.self, forKey: .nested)
            try mixed.encode(Int128.min)
            try mixed.encode(UInt128.max)
            try mixed.encode(contentsOf: numbers)
            try members.encode(1, forKey: .twice)
            try nested.encodeNil(forKey: .first)
            try mixed.encodeNil()
            try members.encode(mixed.count, forKey: .twice)
            var again = members.nestedContainer(keyedBy: Key.self, forKey: .nested)
            try again.encode(true, forKey: .second)
            try mixed.encode(contentsOf: words)
            var same = encoder.container(keyedBy: Key.self)
            try same.encode(0, forKey: .naïve)
            try super.encode(to: members.superEncoder())
        }
    }

    var text: String
    var flag: Bool
    var small: Int8
    var large: Int64
    var unsigned: UInt64
    var wide: Int128
    var real: Double
    var single: Float
    var decimal: Decimal
    var date: Date
    var data: Data
    var url: URL?
    var uuid: UUID
    var optionals: [Int?]
    var byName: [String: Double]
    var byNumber: [Int: String]
    var byColor: [Color: Int]
    var action: Action
    var custom: Custom
    var children: [SampleRecord]
}

/// Generates records, numbers and corrupted texts.
struct JSONSamples {
    var random: SplitMix64

    private static let scalars = Array(
        "abZ_ 09\"\\/\n\t\r\u{0}\u{8}\u{C}\u{1F}\u{7F}é日\u{2028}\u{FFFD}😀$".unicodeScalars)

    mutating func record(depth: Int = 0) -> SampleRecord {
        let custom = SampleRecord.Custom()
        custom.numbers = list { $0.integer() }
        custom.words = list { $0.text() }
        return SampleRecord(
            text: text(), flag: flag(), small: integer(), large: integer(), unsigned: integer(),
            wide: Int128(integer() as Int64) * Int128(integer() as Int64), real: real(),
            single: Float(integer() as Int32) / 7, decimal: Decimal(integer() as Int32) / 1_000,
            date: Date(timeIntervalSinceReferenceDate: real()), data: Data(list { $0.integer() }),
            url: flag() ? nil : URL(string: "https://example.com/a?b=\(below(9))"),
            uuid: UUID(uuid: (integer(), 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, integer())),
            optionals: list { $0.flag() ? nil : $0.integer() as Int },
            byName: Dictionary(list { ($0.text(), $0.real()) }) { first, _ in first },
            byNumber: flag() ? [:] : [integer(): text()], byColor: flag() ? [:] : [.green: integer()],
            action: flag() ? .stop : .run(count: integer(), text()), custom: custom,
            children: depth < 2 && below(3) == 0 ? [record(depth: depth + 1)] : [])
    }

    mutating func number() -> String { String((0...below(6)).map { _ in Array("0011259-+.eE")[below(12)] }) }

    /// Makes one change, so that the first error does not depend on the order of a dictionary.
    mutating func corrupt(_ text: [UInt8]) -> [UInt8] {
        let marks = Array(#"{}[]",:\ -+.e0u9tn"#.utf8) + [0, 10, 0xC3, 0xFF]
        var text = text
        let position = below(text.count)
        switch below(8) {
        case 0: text.removeLast(text.count - position)
        case 1, 2: text.remove(at: position)
        case 3, 4: text.insert(marks[below(marks.count)], at: position)
        default: text[position] = marks[below(marks.count)]
        }
        return text
    }

    private mutating func below(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
    private mutating func flag() -> Bool { below(2) == 0 }

    private mutating func list<Element>(_ make: (inout JSONSamples) -> Element) -> [Element] {
        (0..<below(4)).map { _ in make(&self) }
    }

    private mutating func integer<Value: FixedWidthInteger>() -> Value {
        below(8) == 0 ? (flag() ? .min : .max) : Value(truncatingIfNeeded: random.next()) >> below(Value.bitWidth)
    }

    private mutating func real() -> Double {
        let any = Double(bitPattern: random.next())
        return flag() && any.isFinite ? any : Double(integer() as Int64) / [1, 8, 1_000][below(3)]
    }

    private mutating func text() -> String {
        String(
            String.UnicodeScalarView((0..<below(20)).map { _ in Self.scalars[below(flag() ? 4 : Self.scalars.count)] }))
    }
}
