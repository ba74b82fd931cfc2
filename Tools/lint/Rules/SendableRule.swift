/// Requires a comment above each unchecked `Sendable` conformance that explains why it is safe.
enum SendableRule {
    /// The comment above an unchecked `Sendable` conformance must contain one of these words.
    private static let reasons = ["lock", "mutex", "thread", "loop", "atomic", "immutable", "never changes"]

    static func check(_ source: SwiftSource) -> [Finding] {
        source.tokens.indices.compactMap { index -> Finding? in
            guard source.matches(["@", "unchecked"], at: index) else { return nil }
            let comment = commentAbove(line: source.tokens[index].line, in: source).lowercased()
            guard !reasons.contains(where: comment.contains) else { return nil }
            return source.finding(
                source.tokens[index], "sendable",
                "add a comment above that names the lock or thread that makes this safe, or make it checked")
        }
    }

    /// The comment block above the declaration that contains the line, skipping attributes and up to three code lines.
    private static func commentAbove(line: Int, in source: SwiftSource) -> String {
        let codeLines = Set(source.tokens.map(\.line))
        var text = source.comments[line] ?? ""
        var line = line - 1
        var codeLineCount = 0
        while source.comments[line] == nil && codeLines.contains(line) && codeLineCount < 3 {
            line -= 1
            codeLineCount += 1
        }
        while let comment = source.comments[line], !codeLines.contains(line) {
            text += comment
            line -= 1
        }
        return text
    }
}
