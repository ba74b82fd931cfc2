import CoreTypes
import Foundation
import Testing

@testable import AviaryCommon

@Suite("The fast path for flat records")
struct FlatRecordTests {
    private struct Mixed: Codable, Equatable {
        var text: String
        var a10: Int
        var a2: UInt64?
        var aZ: Int8
        var ab: Bool
        var ratio: Double
        var date: Date
        var id = UUID()
    }

    private struct Box<Value: Codable & Equatable>: Codable, Equatable { var value: Value }

    private struct Normalized: Codable, Equatable {
        var name = "Ada"
        var age = 36

        init() {}
        init(from decoder: any Decoder) throws {
            let fields = try decoder.container(keyedBy: CodingKeys.self)
            name = try fields.decode(String.self, forKey: .name).lowercased()
            if name == "other" { age = Int((try? fields.decode(Int32.self, forKey: .age)) ?? 0) }
        }
    }

    /// Returns whether the fast path applies.
    private func check<Record: Codable & Equatable>(_ record: Record) throws -> Bool {
        guard let flat = FlatRecord(record), let stored = flat.decoded(Record.self) else { return false }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let data = try encoder.encode(record)
        #expect(flat.json == Array(data))
        #expect(try stored == JSONDecoder().decode(Record.self, from: data))
        return true
    }

    @Test("agrees with Foundation on random records")
    func agreement() throws {
        var (random, count) = (SplitMix64(seed: 1), 0)
        let pieces = [
            "a", "Z", " ", "/", "é", "e\u{301}", "\u{7f}", "\u{feff}", "\u{2028}", "🐦", "\"", "\\", "\n", "\0",
        ]
        func number() -> Int { Int(truncatingIfNeeded: random.next()) >> (random.next() % 64) }
        for _ in 0..<2_000 {
            let text = (0..<random.next() % 4).map { _ in pieces[Int(random.next() >> 1) % pieces.count] }.joined()
            let record = Mixed(
                text: text, a10: number(), a2: number() < 0 ? nil : random.next(),
                aZ: Int8(truncatingIfNeeded: number()),
                ab: number() < 0, ratio: Double(bitPattern: random.next()),
                date: Date(timeIntervalSinceReferenceDate: Double(number()) / 10))
            if try check(record) { count += 1 }
            _ = try check([text: 1, "b": 2, "É": 3])
        }
        #expect(count > 1_000)
    }

    @Test("runs the record's own decoding, and declines what it cannot predict")
    func limits() throws {
        var record = Normalized()
        #expect(try check(record))
        record.name = "other"
        let applies = try [
            check(record), check("text"), check([1]), check(URL(filePath: "/a")), check(Box(value: [1])),
            check(Box(value: Box(value: 1))), check(Box(value: Double.nan)), check(Box(value: Optional("a"))),
            check(Box(value: Data([1]))), check(Box(value: Int128(1))), check(Decimal(1)),
        ]
        #expect(!applies.contains(true))
    }
}
