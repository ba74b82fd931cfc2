/// Checks that each example in the README or an article matches, line by line, an excerpt of a file that is compiled
/// and run.
///
/// A comment before the code block names the file and the excerpt: `<!-- example: PATH NAME -->`. In the file, the
/// excerpt is between the comments `// NAME: begin` and `// NAME: end`.
enum ExampleRule {
    private static let marker = "<!-- example: "

    static func check(_ repository: Repository) -> [Finding] {
        repository.files.filter(\.isMarkdown).flatMap { article in
            let lines = article.lines
            return lines.indices.filter { lines[$0].hasPrefix(marker) }.compactMap { index in
                let words = lines[index].dropFirst(marker.count).split(separator: " ")
                let shown = lines[(index + 1)...].drop { !$0.hasPrefix("```") }.dropFirst()
                    .prefix { !$0.hasPrefix("```") }
                return fault(of: shown.map(String.init), words, in: repository).map {
                    Finding(path: article.path, line: index + 1, rule: "example", advice: $0)
                }
            }
        }
    }

    private static func fault(of shown: [String], _ words: [Substring], in repository: Repository) -> String? {
        guard words.count == 3 else { return "write <!-- example: PATH NAME -->" }
        let (path, name) = (words[0], words[1])
        guard let file = repository.files.first(where: { $0.path == path }) else {
            return "add \(path), or name the file that tests this example"
        }
        guard let tested = piece(name, of: file) else {
            return "mark the example in \(path) with '// \(name): begin' and '// \(name): end'"
        }
        return tested == shown ? nil : "make this block the same as the marked lines of \(path)"
    }

    /// The lines between the markers, without the indentation of the first marker.
    private static func piece(_ name: Substring, of file: SourceFile) -> [String]? {
        let lines = file.lines
        guard let first = lines.firstIndex(where: { $0.drop { $0 == " " } == "// \(name): begin" }) else { return nil }
        guard let last = lines[first...].firstIndex(where: { $0.drop { $0 == " " } == "// \(name): end" }) else {
            return nil
        }
        let indentation = lines[first].prefix { $0 == " " }.count
        return lines[(first + 1)..<last].map { line in
            String(line.dropFirst(min(indentation, line.prefix { $0 == " " }.count)))
        }
    }
}
