import Foundation

/// The lint checks the project rules that the compiler cannot check. Its optional argument is the checkout's root.
///
/// Each finding is one line: `file:line: rule: advice`. The exit code is 0 without findings, 1 with findings, and 2 if
/// the checkout could not be read.
@main
struct Lint {
    static func main() {
        let root = CommandLine.arguments.dropFirst().first ?? "."
        do {
            let repository = try Repository(readingFrom: root)
            let findings = check(repository)
            for finding in findings { print(finding) }
            if findings.isEmpty {
                print("lint: \(repository.files.count) files, nothing to say")
            } else {
                print("lint: \(findings.count) finding\(findings.count == 1 ? "" : "s")")
            }
            exit(findings.isEmpty ? 0 : 1)
        } catch {
            FileHandle.standardError.write(Data("lint: cannot read \(root): \(error)\n".utf8))
            exit(2)
        }
    }

    /// The findings of all rules, sorted by path and line.
    static func check(_ repository: Repository, exceptions: [LengthException] = LengthException.all) -> [Finding] {
        var findings: [Finding] = []
        let sources = repository.files.filter(\.isSwift).map(SwiftSource.init)
        let layers = ImportRule.layers(of: sources)
        for source in sources {
            findings += ImportRule.check(source, layers: layers)
            findings += BanRule.check(source)
            findings += SendableRule.check(source)
        }
        findings += SubsystemRule.check(sources)
        findings += DeadRule.check(sources)
        findings += LengthRule.check(sources, others: repository.files, exceptions: exceptions)
        for file in repository.files { findings += TextRule.check(file) }
        findings += LayoutRule.check(repository)
        findings += ExampleRule.check(repository)
        findings += ArticleRule.check(repository)
        findings += LinkRule.check(repository)
        return findings.sorted()
    }
}
