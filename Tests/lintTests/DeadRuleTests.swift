import Testing

@testable import lint

@Suite struct DeadRuleTests {
    @Test("an unused declaration is reported, and one that a test uses is not")
    func unused() {
        let source = SwiftSource(SourceFile(coreFile, "struct Sample {\n    func count() {}\n    func sum() {}\n}"))
        let test = SwiftSource(SourceFile(testFile, "let sample = Sample()\nsample.sum()"))
        #expect(DeadRule.check([source, test]).map(\.line) == [2])
        #expect(DeadRule.check([source]).count == 3)
    }
}
