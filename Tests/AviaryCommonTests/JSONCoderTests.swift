import CoreTypes
import Foundation
import Testing

@testable import AviaryCommon

@Suite("The JSON coder agrees with Foundation")
struct JSONCoderTests {
    private static func foundationText(_ value: some Encodable) throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return Array(try encoder.encode(value))
    }

    /// The value, or the kind and the path of the error.
    private static func outcome<Value: Encodable>(_ decode: () throws -> Value) -> String {
        func path(_ context: DecodingError.Context) -> [String] { context.codingPath.map(\.stringValue) }
        do {
            return String(decoding: try foundationText(decode()), as: UTF8.self)
        } catch DecodingError.keyNotFound(let key, let context) {
            return "no \(key.stringValue) at \(path(context))"
        } catch DecodingError.typeMismatch(_, let context) {
            return "mismatch at \(path(context))"
        } catch DecodingError.valueNotFound(_, let context) {
            return "no value at \(path(context))"
        } catch DecodingError.dataCorrupted {
            // Foundation omits the path of a malformed number or string.
            return "corrupt"
        } catch {
            return "\(error)"
        }
    }

    private func expectSameDecoding<Value: Codable>(_ type: Value.Type, _ text: [UInt8]) {
        let own = Self.outcome { try JSONDocument.decode(type, from: text) }
        let expected = Self.outcome { try JSONDecoder().decode(type, from: Data(text)) }
        #expect(own == expected, "\(type) from \(String(decoding: text, as: UTF8.self))")
    }

    @Test("on random records, in both directions", arguments: 1...4 as ClosedRange<UInt64>)
    func records(seed: UInt64) throws {
        var samples = JSONSamples(random: SplitMix64(seed: seed))
        let pretty = JSONEncoder()
        pretty.outputFormatting = .prettyPrinted
        for _ in 0..<30 {
            let record = samples.record()
            let text = try JSONOutput.encode(record)
            #expect(try String(utf8: text) == String(utf8: Self.foundationText(record)))
            #expect(try JSONOutput.encode(JSONDocument.decode(SampleRecord.self, from: text)) == text)
            expectSameDecoding(SampleRecord.self, Array(try pretty.encode(record)))
        }
    }

    @Test("on corrupted texts", arguments: 1...4 as ClosedRange<UInt64>)
    func corruptedTexts(seed: UInt64) throws {
        var samples = JSONSamples(random: SplitMix64(seed: seed))
        for _ in 0..<20 {
            let intact = try JSONOutput.encode(samples.record())
            for _ in 0..<25 {
                let text = samples.corrupt(intact)
                expectSameDecoding(SampleRecord.self, text)
                if let tree = CanonicalJSON(text) { #expect(CanonicalJSON(tree.text) == tree) }
            }
        }
    }

    @Test("on every spelling of a number", arguments: 1...2 as ClosedRange<UInt64>)
    func numbers(seed: UInt64) {
        var samples = JSONSamples(random: SplitMix64(seed: seed))
        let edges = """
            0 -0 0.0 -0.0 00 01 -01 - 1. .5 -.5 1.e3 1e 1e+ 1E2 1.0 1.5 1e400 1e-400 5e-324 1e39 1e-46 127 128 -128 -129 \
            9223372036854775807 9223372036854775808 -9223372036854775808 -9223372036854775809 18446744073709551615 \
            18446744073709551616 9007199254740993.0 170141183460469231731687303715884105727 1-2 0x10 +1 \
            1.2.3 1..2 9007199254740992 9007199254740993 900719925474099.3 821234567.1234567 821234567.12345678 1.000000000000001
            """
        let decimals = (0..<300).map { _ in "\(samples.random.next() >> 34).\(samples.random.next() >> 40)" }
        for number in edges.split(separator: " ").map(String.init) + decimals + (0..<300).map({ _ in samples.number() })
        {
            let text = Array("[\(number)]".utf8)
            expectSameDecoding([Int8].self, text)
            expectSameDecoding([Int].self, text)
            expectSameDecoding([UInt64].self, text)
            expectSameDecoding([Int128].self, text)
            expectSameDecoding([Float].self, text)
            expectSameDecoding([Double].self, text)
        }
    }

    @Test(
        "on unusual texts",
        arguments: [
            #"{"a":"1","a":"2"}"#, #"{"\u0061":"1","a":"2"}"#, #"{"a":"1",}"#, #"{,}"#, #"{"a":"\ud83d\ude00\/\b\f"}"#,
            #"{"a":"\ud83d"}"#, #"{"a":"\x"}"#, "{\"a\":\"\t\"}", "\u{FEFF}{\"a\":\"1\"}", #"{"a":null}"#, "{} x", "",
            "{\"e\u{301}\":\"1\",\"\u{E9}\":\"2\"}", #"{"a":"\u0000"}"#, "[]", "null", #"{"a":"1"#, #"{"a":"1\"#,
        ])
    func unusual(text: String) {
        expectSameDecoding([String: String].self, Array(text.utf8))
        expectSameDecoding([String: String].self, text.utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] })
    }

    @Test("on any byte at any place of a word in a string")
    func bytesInStrings() {
        for byte in UInt8.min...UInt8.max {
            for offset in 0..<10 {
                var string = [UInt8](repeating: UInt8(ascii: "n"), count: 17)
                string[offset] = byte
                expectSameDecoding([String].self, Array(#"[""#.utf8) + string + Array(#""]"#.utf8))
            }
        }
    }

    @Test("on objects around the size at which names are hashed", arguments: [64, 65, 5_000])
    func largeObject(count: Int) throws {
        let members = Dictionary(uniqueKeysWithValues: (0..<count).map { ("\($0)", $0) })
        let text = try JSONOutput.encode(members)
        #expect(try text == Self.foundationText(members))
        #expect(try JSONDocument.decode([String: Int].self, from: text) == members)
    }

    @Test("on more types of keys than a document remembers")
    func manyKeyTypes() throws {
        struct Leaf: Codable { var number: Int }
        struct Pair<Half: Codable>: Codable { var first: Half, second: Half }
        typealias Deep<Half: Codable> = Pair<Pair<Pair<Half>>>
        var count = 0
        func text(depth: Int) -> String {
            count += 1
            return depth == 0
                ? #"{"number":\#(count)}"#
                : #"{"first":\#(text(depth: depth - 1)),"second":\#(text(depth: depth - 1))}"#
        }
        let tree = Array(text(depth: 9).utf8)
        #expect(try JSONOutput.encode(JSONDocument.decode(Deep<Deep<Deep<Leaf>>>.self, from: tree)) == tree)
    }

    @Test("on the nesting limit", arguments: [512, 513, 100_000])
    func depth(count: Int) {
        struct Nothing: Codable { init(from decoder: any Decoder) {} }
        let text = Array((String(repeating: "[", count: count) + String(repeating: "]", count: count)).utf8)
        expectSameDecoding(Nothing.self, text)
        #expect((JSONDocument(text) != nil) == (count <= 512))
    }

    @Test("on values that cannot be encoded")
    func encodingErrors() throws {
        struct Silent: Encodable { func encode(to encoder: any Encoder) {} }
        let error = #expect(throws: EncodingError.self) { try JSONOutput.encode(["a": [1, Double.nan]]) }
        if case .invalidValue(_, let context) = error {
            #expect(context.codingPath.map(\.stringValue) == ["a", "Index 1"])
        }
        #expect(throws: EncodingError.self) { try JSONOutput.encode(Silent()) }
        #expect(try JSONOutput.encode([Silent()]) == Self.foundationText([Silent()]))
    }
}
