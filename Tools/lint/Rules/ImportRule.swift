/// Checks the dependencies between modules.
///
/// `Package.swift` lists each module's dependencies, and the test build checks that no module imports others. This rule
/// adds three checks. A target may depend only on targets declared before it. No file imports a module of a higher layer,
/// and SwiftNIO begins at the network layer. Each layer may import only the toolchain modules allowed for it; these need no
/// entry in the manifest.
enum ImportRule {
    /// The toolchain modules whose use is restricted.
    private static let withSwift: Set<String> = [
        "Foundation", "FoundationEssentials", "Glibc", "Dispatch", "Synchronization",
    ]

    private static func allowed(in zone: Zone) -> Set<String> {
        switch zone.layer {
        case .core: []
        // PosixIO is the only module that makes system calls.
        case .storage where zone.module == "PosixIO": ["Glibc", "Synchronization"]
        case .storage, .engine: ["Synchronization"]
        // Foundation is needed for text encodings, JSON, and errors that other libraries display.
        case .network, .facade: ["Synchronization", "FoundationEssentials"]
        case .tool, .benchmark, .test, .package: withSwift
        }
    }

    /// The layer of each of the project's Swift modules.
    static func layers(of sources: [SwiftSource]) -> [String: Zone.Layer] {
        Dictionary(sources.compactMap(\.zone).map { ($0.module, $0.layer) }) { first, _ in first }
    }

    static func check(_ source: SwiftSource, layers: [String: Zone.Layer]) -> [Finding] {
        guard let zone = source.zone else {
            let advice = "move this file into a module's folder; no module owns this path"
            return [Finding(path: source.file.path, line: 1, rule: "import", advice: advice)]
        }
        if zone.layer == .package { return checkManifest(source) }
        let refused = withSwift.subtracting(allowed(in: zone))
        func isRefused(_ module: String) -> Bool {
            let layer = module.hasPrefix("NIO") ? .network : layers[module] ?? .core
            return refused.contains(module) || layer.rank > zone.layer.rank
        }
        return source.tokens.indices.compactMap { index in
            guard source.tokens[index].text == "import", startsStatement(index, in: source) else { return nil }
            // `import Foundation`, `import struct Foundation.Data`
            let hasKind = ["struct", "class", "enum", "protocol", "typealias", "func", "let", "var"]
                .contains(source.token(index + 1).text)
            let module = source.token(index + (hasKind ? 2 : 1))
            guard isRefused(module.text) else { return nil }
            return source.finding(
                module, "import",
                "\(zone.module) may not import \(module.text); move the code that needs it to a layer that may")
        }
    }

    /// Distinguishes the `import` keyword from a label or member with that name.
    private static func startsStatement(_ index: Int, in source: SwiftSource) -> Bool {
        let before = source.token(index - 1)
        return source.tokens[index].kind == .word && before.text != "." && before.text != "("
            && source.token(index + 1).text != ":"
    }

    /// Checks that each target is declared after its dependencies, so that the manifest can be read from the top.
    private static func checkManifest(_ source: SwiftSource) -> [Finding] {
        var above: Set<String> = []
        var findings: [Finding] = []
        var index = 0
        while index < source.tokens.count {
            defer { index += 1 }
            guard ["target", "executableTarget", "systemLibrary"].contains(source.tokens[index].text),
                source.token(index - 1).text == ".", source.matches(["(", "name", ":"], at: index + 1)
            else { continue }
            let end = source.indexAfterClosing(index + 1)
            let name = source.token(index + 4)
            // A target without a path is a conditional dependency, not a declaration.
            guard (index..<end).contains(where: { source.matches(["path", ":"], at: $0) }) else { continue }
            if let list = (index..<end).first(where: { source.matches(["dependencies", ":", "["], at: $0) }) {
                for token in source.tokens[list..<source.indexAfterClosing(list + 2)]
                where token.kind == .string && !above.contains(token.text) {
                    findings.append(
                        source.finding(
                            token, "import", "declare \(token.text) before \(name.text), which depends on it"))
                }
            }
            above.insert(name.text)
            index = end - 1
        }
        return findings
    }
}
