import CoreTypes
import Testing

@Suite struct JSONValueTests {
    private let value = JSONValue.object([("b", .list([.signed(-1), .real(.nan)])), ("a", .object([]))])

    @Test("layouts differ only in white space")
    func layouts() {
        #expect(value.formatted(.compact) == #"{"b":[-1,null],"a":{}}"#)
        #expect(value.formatted(.line) == #"{"b": [-1, null], "a": {}}"#)
        #expect(value.formatted(.indented) == "{\n  \"b\": [\n    -1,\n    null\n  ],\n  \"a\": {}\n}")
    }

    @Test("encoded text is indented to its level")
    func encoded() {
        #expect(JSONValue.list([.encoded("[\n  1\n]")]).formatted(.indented) == "[\n  [\n    1\n  ]\n]")
    }

    @Test("control characters are escaped, and other text is kept")
    func escaping() {
        let text = JSONValue.text("\"\\\n\r\t\u{1}\u{7F}\u{9B}§ß").formatted()
        #expect(text == #""\"\\\n\r\t\u0001\u007f\u009b§ß""#)
    }
}
