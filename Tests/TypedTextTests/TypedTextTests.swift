import Testing
import TypedText

@Suite("Typed text")
struct TypedTextTests {
    @Test("a byte order mark is dropped, and nothing else changes", arguments: ["", "\u{FEFF}"])
    func mark(prefix: String) throws {
        for text in ["", "é\r\nb\rc\n", "e\u{301} \u{FFFD}"] {
            #expect(Array(try String(typed: Array((prefix + text).utf8)).utf8) == Array(text.utf8))
        }
    }

    @Test(
        "other encodings are refused",
        arguments: [
            [0x61, 0xE9], [0xEF, 0xBB, 0xBF, 0xE9], [0xFF, 0xFE, 0x61, 0], [0x61, 0], [0xFE, 0xFF, 0, 0x61],
        ] as [[UInt8]])
    func refused(bytes: [UInt8]) {
        #expect(throws: NotUTF8.self) { try String(typed: bytes) }
    }
}
