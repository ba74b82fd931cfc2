import Testing

@testable import lint

@Suite struct ImportRuleTests {
    @Test(
        "a module that is forbidden for the layer is reported",
        arguments: [
            (coreFile, "import Foundation"), (coreFile, "import Glibc"), (coreFile, "import Synchronization"),
            (coreFile, "@_exported import Dispatch"), (storageFile, "import Glibc"),
            (storageFile, "internal import struct Foundation.Data"), (facadeFile, "import Foundation"),
            ("Stray.swift", "import CoreTypes"), (coreFile, "import DurableLog"), (engineFile, "import NIOCore"),
            (engineFile, "package import class ZooKeeperServer.Relay"), (networkFile, "import Aviary"),
            (facadeFile, "import Simulation"),
        ])
    func refused(path: String, text: String) {
        #expect(rules(path, text) == ["import"])
    }

    @Test(
        "a module that is allowed for the layer is accepted",
        arguments: [
            (coreFile, "package import CoreTypes\nimport Swift"), (storageFile, "import Synchronization"),
            ("Sources/Storage/PosixIO/Sample.swift", "import Glibc\nimport CPosix"),
            (engineFile, "import DurableLog\nimport Logging"), (networkFile, "import NIOCore\nimport ZnodeTree"),
            (toolFile, "import Simulation"),
            (toolFile, "import ArgumentParser\nimport Foundation"), (testFile, "import Testing\nimport Foundation"),
            (coreFile, "// import Foundation\nlet text = \"import Foundation\"\ncall(import: 1)"),
        ])
    func permitted(path: String, text: String) {
        #expect(rules(path, text) == [])
    }

    @Test("a target must be declared after its dependencies")
    func manifest() {
        let log = #".target(name: "Log", dependencies: ["Disk", nio], path: "Log"),"#
        let disk = #".target(name: "Disk", path: "Disk"),"#
        #expect(rules("Package.swift", "let all: [Target] = [\(disk) \(log)]") == [])
        #expect(rules("Package.swift", "let all: [Target] = [\(log) \(disk)]") == ["import"])
        let condition = #"let disk: Target.Dependency = .target(name: "Disk", condition: .when(traits: ["Disk"]))"#
        #expect(rules("Package.swift", "\(condition)\nlet all: [Target] = [\(log) \(disk)]") == ["import"])
    }
}
