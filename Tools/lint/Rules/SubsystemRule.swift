/// Checks that each folder of the engine names only the types of its own folder and of lower ones.
enum SubsystemRule {
    private static let root = "Sources/Engine/ReplicaEngine/"
    /// Lowest first.
    private static let folders = [
        "Bootstrap", "Settings", "Addresses", "Background", "Capacity", "State", "Health", "Reads", "Commands",
        "Maintenance",
        "Integrity", "Replication", "Sessions", "Membership", "Driver", "Status", "Opening",
    ]
    private static let declarations: Set<String> = ["struct", "class", "enum", "protocol", "typealias"]

    static func check(_ sources: [SwiftSource]) -> [Finding] {
        var findings: [Finding] = []
        var ranked: [(source: SwiftSource, rank: Int)] = []
        for source in sources where source.file.path.hasPrefix(root) {
            let parts = source.file.path.dropFirst(root.count).split(separator: "/")
            if parts == ["Exports.swift"] { continue }
            if parts.count == 2, let rank = folders.firstIndex(of: String(parts[0])) {
                ranked.append((source, rank))
            } else {
                let advice = "move this file into one of the folders of SubsystemRule.swift"
                findings.append(Finding(path: source.file.path, line: 1, rule: "subsystem", advice: advice))
            }
        }
        var ranks: [String: Int] = [:]
        for (source, rank) in ranked {
            for type in types(in: source) where !type.isNested { ranks[type.name] = rank }
        }
        for (source, rank) in ranked {
            let own = Set(types(in: source).map(\.name))
            for (index, token) in source.tokens.enumerated() where token.kind == .word {
                guard let other = ranks[token.text], other > rank, !own.contains(token.text),
                    source.token(index - 1).text != "."
                else { continue }
                let advice = "\(folders[rank]) may not use \(token.text) of the higher folder \(folders[other])"
                findings.append(source.finding(token, "subsystem", advice))
            }
        }
        return findings
    }

    private static func types(in source: SwiftSource) -> [(name: String, isNested: Bool)] {
        var types: [(name: String, isNested: Bool)] = []
        var depth = 0
        for (index, token) in source.tokens.enumerated() {
            if token.text == "{" { depth += 1 }
            if token.text == "}" { depth -= 1 }
            if declarations.contains(token.text) { types.append((source.token(index + 1).text, depth > 0)) }
        }
        return types
    }
}
