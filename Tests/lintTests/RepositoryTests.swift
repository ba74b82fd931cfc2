import Testing

@testable import lint

@Suite struct RepositoryTests {
    @Test("reads the whole checkout except build products and ignored files")
    func checkout() throws {
        let depth = "Tests/lintTests/RepositoryTests.swift".split(separator: "/").count
        let root = "/" + #filePath.split(separator: "/").dropLast(depth).joined(separator: "/")
        let repository = try Repository(readingFrom: root)
        let paths = repository.files.map(\.path)
        #expect(paths.contains("Package.swift"))
        #expect(paths.contains("Tools/lint/Lint.swift"))
        #expect(paths.contains(".swift-format"))
        #expect(!paths.contains { $0.hasPrefix(".build") || $0.hasPrefix(".git/") || $0.hasPrefix(".venv") })
        #expect(repository.topLevel.contains("Sources"))
    }

    @Test("findings are sorted by file and line")
    func order() {
        let files = [
            SourceFile("Sources/Core/PeerWire/B.swift", "import Glibc\nlet now = Date()\n"),
            SourceFile("Sources/Core/PeerWire/A.swift", "let now = Date()\n"),
        ]
        let findings = Lint.check(Repository(files: files, topLevel: []))
        #expect(findings == findings.sorted())
        #expect(findings.map(\.rule) == ["docs", "tests", "clock", "import", "clock"])
    }
}
