import Testing

@testable import lint

@Suite struct SubsystemRuleTests {
    private func source(_ path: String, _ text: String) -> SwiftSource {
        SwiftSource(SourceFile("Sources/Engine/ReplicaEngine/\(path).swift", text))
    }

    @Test("a folder of the engine may use lower folders, but not higher ones")
    func direction() {
        let low = source("State/Low", "struct Low {\n    var high: High\n    var part: Part\n}")
        let high = source("Sessions/High", "struct High {\n    struct Part {}\n    var low: Low\n}")
        let findings = SubsystemRule.check([low, high])
        #expect(findings.map(\.path) == [low.file.path] && findings.map(\.line) == [2])
    }

    @Test("a file outside the known folders is reported")
    func unknown() {
        #expect(SubsystemRule.check([source("Other/Sample", ""), source("Sample", "")]).count == 2)
    }
}
