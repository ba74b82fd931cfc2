import Testing

@testable import lint

@Suite struct LinkRuleTests {
    private let others = [
        SourceFile("README.md", "# Aviary\n"),
        SourceFile("Tools/alerts.yml", "# Rules\n"),
        SourceFile(
            "docs/reference/keys.md",
            "# Keys\n## ZooKeeper's `zoo.cfg`, snap_count\n## Limits\n## Limits\n```sh\n# comment\n```\n#tag\n"),
    ]

    private func findings(_ text: String, in path: String = "docs/operating/page.md") -> [Finding] {
        LinkRule.check(Repository(files: others + [SourceFile(path, "# Own heading\n\(text)\n")], topLevel: []))
    }

    @Test(
        "a link to an existing file, folder or heading is accepted",
        arguments: [
            "../reference/keys.md", "./page.md", "../../README.md#aviary", "../../Tools/alerts.yml", "../reference/",
            "#own-heading", "../reference/keys.md#zookeepers-zoocfg-snap_count", "../reference/keys.md#limits-1",
            "https://example.org/missing.md#anchor",
        ])
    func valid(target: String) {
        #expect(findings("See [this](\(target)).") == [])
    }

    @Test(
        "a link to a missing file or heading is reported on its line",
        arguments: [
            "keys.md", "../reference/Keys.md", "../ref", "../../../README.md", "/README.md", "#keys",
            "../reference/keys.md#Limits", "../reference/keys.md#limits-2", "../reference/keys.md#comment",
            "../reference/keys.md#tag", "../../Tools/alerts.yml#rules",
        ])
    func broken(target: String) {
        let found = findings("See [this](\(target)).")
        #expect(found.map(\.line) == [2])
        #expect(found.allSatisfy { $0.rule == "link" && $0.advice.contains(target) })
    }

    @Test(
        "every form of link is checked",
        arguments: [
            "[`code`](gone.md)", "![image](gone.png)", "[a](gone.md \"title\")", "[name]: gone.md", "<doc:Security>",
            "| [a](page.md) | [b](gone.md) |", "[text on\ntwo lines](gone.md)",
        ])
    func forms(text: String) {
        #expect(findings(text).count == 1)
    }

    @Test("code is not searched for links")
    func code() {
        #expect(findings("`list[0](gone.md)`\n1. Step\n   ```\n   [a](gone.md)\n   ```") == [])
        #expect(findings("```\ncode\n```\n[a](gone.md)").map(\.line) == [5])
    }

    @Test("the README and the manual are checked, and DocC catalogs are not")
    func scope() {
        #expect(findings("[a](gone.md)", in: "README.md").count == 1)
        #expect(findings("<doc:Format>", in: "Sources/A/A.docc/A.md") == [])
    }

    @Test("the lint runs the rule")
    func isRun() {
        let repository = Repository(files: [SourceFile("README.md", "[a](gone.md)\n")], topLevel: [])
        #expect(Lint.check(repository, exceptions: []).map(\.rule) == ["link"])
    }
}
