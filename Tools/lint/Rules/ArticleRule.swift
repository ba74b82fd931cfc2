import Foundation

/// Checks that every article that a comment or a document cites exists.
///
/// A citation is the word "article" followed by a name between asterisks. The name is the number of a design decision,
/// or the name of a Markdown file. Case is ignored, and spaces stand for hyphens.
enum ArticleRule {
    private static let word = Data("article".utf8)
    /// The characters allowed between the word "article" and the cited name: spaces, line breaks and comment markers.
    private static let gap = Set(" \n/#".utf8)
    private static let star = UInt8(ascii: "*")

    static func check(_ repository: Repository) -> [Finding] {
        let articles = repository.files.filter(\.isMarkdown)
            .compactMap { $0.path.split(separator: "/").last?.dropLast(".md".count).lowercased() }
        return repository.files.flatMap { file in
            citations(in: Data(file.bytes)).compactMap { line, name in
                let cited = String(name.lowercased().map { $0 == " " ? "-" : $0 })
                let isNumber = name.allSatisfy(\.isNumber)
                if articles.contains(where: { $0 == cited || isNumber && $0.hasPrefix("\(cited)-") }) { return nil }
                let advice = "write the article \(name), or cite one that exists"
                return Finding(path: file.path, line: line, rule: "article", advice: advice)
            }
        }
    }

    private static func citations(in text: Data) -> [(line: Int, name: String)] {
        var found: [(line: Int, name: String)] = []
        var rest = text[...]
        while let cited = rest.range(of: word) {
            rest = rest[cited.upperBound...]
            let name = rest.drop { gap.contains($0) }
            guard name.first == star, let end = name.dropFirst().firstIndex(of: star) else { continue }
            let line = 1 + text[..<name.startIndex].count { $0 == UInt8(ascii: "\n") }
            found.append((line, String(decoding: name[(name.startIndex + 1)..<end], as: UTF8.self)))
        }
        return found
    }
}
