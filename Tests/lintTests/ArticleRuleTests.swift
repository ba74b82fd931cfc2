import Testing

@testable import lint

@Suite struct ArticleRuleTests {
    private func findings(_ comment: String) -> [Finding] {
        let articles = ["Sources/A/A.docc/Design.md", "docs/decisions/0005-threads.md", "docs/reference/exit-codes.md"]
        return ArticleRule.check(
            Repository(files: articles.map { SourceFile($0, "") } + [SourceFile("a.swift", comment)], topLevel: []))
    }

    @Test(
        "an article that exists may be cited, by name or number, also across lines",
        arguments: [
            "See the article *Design*.", "(article *0005*)", "/// the article\n    /// *Design* has it",
            "an article of its own", "the article *Exit codes*",
        ])
    func exists(comment: String) {
        #expect(findings(comment) == [])
    }

    @Test("a citation of a missing article is reported on the line of its name")
    func missing() {
        #expect(findings("let a = 1\n/// See the article\n/// *Protocol*.").map(\.line) == [3])
        #expect(findings("(article *0006*)").map(\.rule) == ["article"])
        #expect(findings("(article\n*Exit*)").map(\.rule) == ["article"])
    }
}
