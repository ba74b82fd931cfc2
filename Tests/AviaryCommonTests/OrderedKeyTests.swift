import CoreTypes
import Foundation
import Testing

@testable import AviaryCommon

@Suite("Keys of collections")
struct OrderedKeyTests {
    /// The keys must be in ascending order.
    private func check<Key: OrderedKey>(_ keys: [Key]) throws {
        let names = keys.map(\.encodedKey.name)
        #expect(zip(names, names.dropFirst()).allSatisfy { $0 < $1 })
        for (index, name) in names.enumerated() {
            try "/\(name)".checkPath()
            let bounds = KeyRange.equal(to: keys[index]).names
            let (after, before) = (String(utf8: bounds.after ?? []), String(utf8: bounds.before ?? []))
            #expect(
                !name.contains("/")
                    && names[max(index - 1, 0)...].prefix(3).filter { after < $0 && $0 < before } == [name])
        }
    }

    @Test("names are valid, and sort like their keys")
    func order() throws {
        var random = SplitMix64(seed: 1)
        let letters = ["", "\0", " ", "#", "$", "%", "&", ".", "/", "0", "}", "~", "\u{7F}", "\u{E9}", "\u{1F600}"]
        let words: [String] = letters.flatMap { first in
            letters.flatMap { second in letters.map { "\(first)\(second)\($0)" } }
        }
        let strings = Set(words).sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        let drawn = (0..<2_000).map { Int(truncatingIfNeeded: random.next()) >> ($0 % 64) }
        let numbers = Set(drawn + [.min, .max]).sorted()
        try check(strings)
        try check(numbers)
        try check([0, 9, 10, UInt64.max])
        try check([false, true])
        try check([-.infinity, -1.5, -.leastNonzeroMagnitude, 0, 1e-300, 2, .infinity, Double.nan])
        try check(strings.map { Data($0.utf8) })
        let names = strings.map { KeyTuple(1, $0, 2).encodedKey.name }
        for text in letters + ["..", "./", "0.", "~~"] {
            let bounds = KeyRange<KeyTuple<Int, String, Int>>.prefix(1, startingWith: text).names
            let inside = names.map { String(utf8: bounds.after ?? []) < $0 && $0 < String(utf8: bounds.before ?? []) }
            #expect(inside == strings.map { $0.utf8.starts(with: text.utf8) }, "\(text)")
        }
        try check(Set(numbers.map { Date(timeIntervalSinceReferenceDate: Double($0) / 1e6) }).sorted())
        try check(
            numbers.compactMap {
                UUID(
                    uuidString: "00000000-0000-0000-0000-" + UInt64(truncatingIfNeeded: $0).paddedHexadecimal.suffix(12)
                )
            }.reduce(into: Set()) { $0.insert($1) }.sorted())
        try check(strings.flatMap { [KeyTuple($0, -1, "~"), KeyTuple($0, 10, "")] })
    }

    @Test("keys have the documented names")
    func golden() {
        let keys: [any OrderedKey] = [
            42, Int8(-42), "a b/\u{E9}", "", "..", true, Date(timeIntervalSinceReferenceDate: 1), KeyTuple("web", 7),
            -0.0, Data([10, 255]), Data(),
        ]
        #expect(
            keys.map(\.encodedKey.name) == [
                "b42", "Y57", "a%20b.~~~C3~A9", "$", "..$", "true", "bff0000000000000", "web#a7", "8000000000000000",
                "0AFF", "$",
            ])
    }
}
