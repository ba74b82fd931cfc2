/// The links and heading anchors of a Markdown file. Text in code blocks and code spans is not a link.
struct MarkdownPage {
    /// The lines outside fenced code blocks, numbered from 1.
    private var prose: [(number: Int, text: Substring)] = []

    init(_ file: SourceFile) {
        var isInCodeBlock = false
        for (index, line) in file.lines.enumerated() {
            if line.drop(while: \.isWhitespace).hasPrefix("```") {
                isInCodeBlock.toggle()
            } else if !isInCodeBlock {
                prose.append((index + 1, line))
            }
        }
    }

    /// The targets of inline links, link definitions and DocC links.
    var links: [(line: Int, target: Substring)] {
        let (codeSpan, link) = (/`[^`]*`/, /(?:\]\(|^\[[^\]]+\]: +|<(?=doc:))([^)>\s]+)/)
        return prose.flatMap { number, text in
            String(text).replacing(codeSpan, with: "").matches(of: link).map { (line: number, target: $0.1) }
        }
    }

    /// The anchors that GitHub generates: lower case, without punctuation, and numbered when a heading repeats.
    var anchors: Set<String> {
        var anchors: Set<String> = []
        for (_, text) in prose where text.hasPrefix("#") {
            let title = text.drop { $0 == "#" }
            guard title.first == " " else { continue }
            let kept = title.dropFirst().lowercased().filter { $0.isLetter || $0.isNumber || " -_".contains($0) }
            let name = String(kept.map { $0 == " " ? "-" : $0 })
            var (anchor, count) = (name, 0)
            while !anchors.insert(anchor).inserted {
                count += 1
                anchor = "\(name)-\(count)"
            }
        }
        return anchors
    }
}
