@testable import lint

/// The names of the rules that fire on one Swift file, in order. Repository-wide rules are not run.
func rules(_ path: String, _ text: String) -> [String] {
    let source = SwiftSource(SourceFile(path, text))
    let others = [coreFile, storageFile, networkFile, facadeFile, "Tests/Simulation/Sample.swift"]
    let layers = ImportRule.layers(of: others.map { SwiftSource(SourceFile($0, "")) })
    let findings = ImportRule.check(source, layers: layers) + BanRule.check(source) + SendableRule.check(source)
    return findings.sorted().map(\.rule)
}

let coreFile = "Sources/Core/ZnodeTree/Sample.swift"
let storageFile = "Sources/Storage/DurableLog/Sample.swift"
let engineFile = "Sources/Engine/Gateway/Sample.swift"
let networkFile = "Sources/Network/ZooKeeperServer/Sample.swift"
let facadeFile = "Sources/Aviary/Sample.swift"
let toolFile = "Tools/aviaryd/Sample.swift"
let testFile = "Tests/DurableLogTests/Sample.swift"

/// `count` lines of a function's body.
func statements(_ count: Int) -> String {
    String(repeating: "    step()\n", count: count)
}
