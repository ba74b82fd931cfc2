import Testing

@testable import lint

@Suite struct TextRuleTests {
    private func rules(_ text: String) -> [String] {
        TextRule.check(SourceFile("README.md", text)).map(\.rule)
    }

    @Test(
        "a reminder of postponed work is reported, also in comments and documents",
        arguments: ["TO" + "DO", "FIX" + "ME", "XX" + "X"])
    func later(word: String) {
        #expect(rules("a\n// \(word): later\n") == ["later"])
        #expect(rules("\(word)S and a\(word) and \(word.lowercased())") == [])
    }

    @Test(
        "a machine-specific path is reported",
        arguments: ["/wo" + "rk/main", "/ho" + "me/someone", "/ro" + "ot/x", "/Us" + "ers/x", "/opt/sw" + "ift/usr"])
    func machine(path: String) {
        #expect(rules("cd \(path)\n") == ["machine-path"])
        #expect(rules("https://example.org\(path)\n") == [])
    }
}
