/// Checks that the relative links of the README and the manual lead to a file or folder, and their anchors to a heading.
///
/// DocC checks the links of its own catalogs.
enum LinkRule {
    static func check(_ repository: Repository) -> [Finding] {
        let pages = repository.files.filter { $0.path == "README.md" || $0.isMarkdown && $0.path.hasPrefix("docs/") }
        return pages.flatMap { page in
            MarkdownPage(page).links.compactMap { line, target in
                advice(for: target, on: page, in: repository).map {
                    Finding(path: page.path, line: line, rule: "link", advice: $0)
                }
            }
        }
    }

    /// Returns advice on how to fix a broken link, or nil if the link is valid or external.
    private static func advice(for target: Substring, on page: SourceFile, in repository: Repository) -> String? {
        if target.hasPrefix("doc:") { return "replace \(target) with a relative link: only DocC can follow it" }
        if ["https://", "http://", "mailto:"].contains(where: target.hasPrefix) { return nil }
        let parts = target.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        guard let path = parts[0].isEmpty ? page.path : resolve(parts[0], from: page.path) else {
            return "replace \(target) with a relative path inside the repository"
        }
        let file = repository.files.first { $0.path == path }
        guard file != nil || repository.files.contains(where: { $0.path.hasPrefix("\(path)/") }) else {
            return "correct the link \(target): \(path) does not exist"
        }
        guard parts.count == 2 else { return nil }
        if let file, file.isMarkdown, MarkdownPage(file).anchors.contains(String(parts[1])) { return nil }
        return "correct the link \(target): \(path) has no such heading"
    }

    /// Resolves a link on a page to a path from the top of the repository. Returns nil if the link is absolute or
    /// leaves the repository.
    private static func resolve(_ link: Substring, from page: String) -> String? {
        guard !link.hasPrefix("/") else { return nil }
        var components = Array(page.split(separator: "/").dropLast())
        for component in link.split(separator: "/") where component != "." {
            if component != ".." {
                components.append(component)
            } else if components.popLast() == nil {
                return nil
            }
        }
        return components.joined(separator: "/")
    }
}
