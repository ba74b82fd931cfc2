// swift-tools-version: 6.2
// Targets are listed in dependency order, grouped by layer. A layer imports only lower layers.
// The tests are built with --explicit-target-dependency-import-check, and the lint checks the layering.

import PackageDescription

/// A deprecation in a dependency's next release must not stop an unchanged commit from building. `Tools/test` fails on it.
let warnings: [SwiftSetting] = [.treatAllWarnings(as: .error), .treatWarning("DeprecatedDeclaration", as: .warning)]

/// The compiler settings shared by the project's targets.
let standard: [SwiftSetting] =
    [
        .swiftLanguageMode(.v6),
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .enableUpcomingFeature("MemberImportVisibility"),
        .enableExperimentalFeature("Lifetimes"),
    ] + warnings

/// The layers below the network use strict memory safety, so every unsafe expression must be marked.
let strict: [SwiftSetting] = standard + [.strictMemorySafety()]

/// For code that runs once, such as option parsing. Optimizing it would take several times as long as compiling it.
let cold: [SwiftSetting] = standard + [.unsafeFlags(["-Onone"], .when(configuration: .release))]

let strictC: [CSetting] = [
    .enableWarning("all"), .treatAllWarnings(as: .error), .treatWarning("deprecated-declarations", as: .warning),
]

let nioCore: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let nioPosix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded: Target.Dependency = .product(name: "NIOEmbedded", package: "swift-nio")
let nioHTTP: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let system: Target.Dependency = .product(name: "SystemPackage", package: "swift-system")
let asn1: Target.Dependency = .product(name: "SwiftASN1", package: "swift-asn1")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let metrics: Target.Dependency = .product(name: "CoreMetrics", package: "swift-metrics")
let argumentParser: Target.Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")
let serviceLifecycle: Target.Dependency = .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let unixSignals: Target.Dependency = .product(name: "UnixSignals", package: "swift-service-lifecycle")
/// The modules that embedded replicas need to connect over TCP. They bring in SwiftNIO and OpenSSL.
let overNetwork: Target.Dependency = .target(name: "PeerTransport", condition: .when(traits: ["Network"]))
let overTLS: Target.Dependency = .target(name: "TLS", condition: .when(traits: ["Network"]))
let clientServer: Target.Dependency = .target(name: "ZooKeeperServer", condition: .when(traits: ["Network"]))
let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let histogram: Target.Dependency = .product(name: "Histogram", package: "hdrhistogram-swift")

let core: [Target] = [
    .target(name: "CIntrinsics", path: "Sources/Core/CIntrinsics", cSettings: strictC),
    .target(
        name: "CoreTypes", dependencies: ["CIntrinsics"], path: "Sources/Core/CoreTypes", swiftSettings: strict),
    .target(
        name: "ZooKeeperWire", dependencies: ["CoreTypes", deque], path: "Sources/Core/ZooKeeperWire",
        swiftSettings: strict),
    .target(
        name: "ZnodeTransactions", dependencies: ["CoreTypes", "ZooKeeperWire"], path: "Sources/Core/ZnodeTransactions",
        swiftSettings: strict),
    .target(
        name: "Consensus", dependencies: ["CoreTypes", deque], path: "Sources/Core/Consensus", swiftSettings: strict),
    .target(
        name: "PeerWire", dependencies: ["CoreTypes", "Consensus"], path: "Sources/Core/PeerWire",
        swiftSettings: strict),
    .target(
        name: "ZnodeTree", dependencies: ["CIntrinsics", "CoreTypes", "ZooKeeperWire"],
        path: "Sources/Core/ZnodeTree", swiftSettings: strict),
]

let storage: [Target] = [
    .target(name: "CPosix", path: "Sources/Storage/CPosix", cSettings: strictC),
    .target(
        name: "PosixIO", dependencies: ["CPosix", "CoreTypes", system], path: "Sources/Storage/PosixIO",
        swiftSettings: strict),
    .systemLibrary(
        name: "CLZ4", path: "Sources/Storage/CLZ4", providers: [.apt(["liblz4-dev"])]),
    .target(name: "LZ4", dependencies: ["CLZ4", "PosixIO"], path: "Sources/Storage/LZ4", swiftSettings: strict),
    .target(
        name: "DurableLog", dependencies: ["LZ4", "PosixIO", "CoreTypes", system],
        path: "Sources/Storage/DurableLog", swiftSettings: strict),
    .systemLibrary(
        name: "CLMDB", path: "Sources/Storage/CLMDB", providers: [.apt(["liblmdb-dev"])]),
    .target(name: "CLMDBPages", dependencies: ["CIntrinsics"], path: "Sources/Storage/CLMDBPages", cSettings: strictC),
    .target(
        name: "LMDB", dependencies: ["CLMDB", "CLMDBPages", "CoreTypes", system], path: "Sources/Storage/LMDB",
        swiftSettings: strict),
    .systemLibrary(name: "CZlib", path: "Sources/Storage/CZlib", providers: [.apt(["zlib1g-dev"])]),
    .target(
        name: "SnapshotFile", dependencies: ["LZ4", "PosixIO", "CoreTypes", system],
        path: "Sources/Storage/SnapshotFile", swiftSettings: strict),
    .target(
        name: "ZnodeStore",
        dependencies: ["LMDB", "SnapshotFile", "PosixIO", "ZnodeTree", "CIntrinsics", "CoreTypes", system],
        path: "Sources/Storage/ZnodeStore", swiftSettings: strict),
]

let engine: [Target] = [
    .target(
        name: "ReplicaDirectory",
        dependencies: [
            "CoreTypes", "ZooKeeperWire", "Consensus", "PeerWire", "ZnodeTree", "PosixIO", "DurableLog", "ZnodeStore",
            "SnapshotFile", "LZ4", system, deque,
        ],
        path: "Sources/Engine/ReplicaDirectory", swiftSettings: strict),
    .target(
        name: "ReplicaEngine",
        dependencies: [
            "CoreTypes", "ZooKeeperWire", "Consensus", "PeerWire", "ZnodeTree", "PosixIO",
            "DurableLog", "ZnodeStore", "SnapshotFile", "ReplicaDirectory", system, deque,
        ],
        path: "Sources/Engine/ReplicaEngine", swiftSettings: strict),
    .target(
        name: "DirectoryTools",
        dependencies: [
            "CoreTypes", "ZooKeeperWire", "Consensus", "ZnodeTree", "DurableLog", "ZnodeStore", "SnapshotFile",
            "PosixIO", "ReplicaDirectory", system,
        ],
        path: "Sources/Engine/DirectoryTools", swiftSettings: strict),
    .target(
        name: "ZooKeeperMigration",
        dependencies: [
            "CoreTypes", "ZooKeeperWire", "Consensus", "ZnodeTree", "DurableLog", "ZnodeStore", "SnapshotFile",
            "PosixIO", "CZlib", "ReplicaDirectory", "DirectoryTools", system,
        ],
        path: "Sources/Engine/ZooKeeperMigration", swiftSettings: strict),
    .target(
        name: "Clustering",
        dependencies: ["CoreTypes", "ZooKeeperWire", "Consensus", "PeerWire", "PosixIO", "ReplicaEngine", logging],
        path: "Sources/Engine/Clustering", swiftSettings: strict),
    .target(
        name: "Gateway",
        dependencies: ["CoreTypes", "ZooKeeperWire", "ZnodeTree", "PosixIO", "ReplicaEngine", logging, deque],
        path: "Sources/Engine/Gateway", swiftSettings: strict),
]

let network: [Target] = [
    .target(name: "TypedText", path: "Sources/Network/TypedText", swiftSettings: standard),
    .target(
        name: "COpenSSL", path: "Sources/Network/COpenSSL", cSettings: strictC,
        linkerSettings: [.linkedLibrary("ssl"), .linkedLibrary("crypto")]),
    .target(
        name: "Cryptography", dependencies: ["COpenSSL"], path: "Sources/Network/Cryptography", swiftSettings: standard),
    .target(
        name: "TLS",
        dependencies: [
            "COpenSSL", "Cryptography", "CoreTypes", "PosixIO", "TypedText", nioCore, nioPosix, asn1, logging, system,
        ],
        path: "Sources/Network/TLS", swiftSettings: standard),
    .target(name: "CKerberos", path: "Sources/Network/CKerberos", cSettings: strictC),
    .target(
        name: "Login", dependencies: ["CKerberos", "Cryptography"], path: "Sources/Network/Login",
        swiftSettings: standard),
    .target(
        name: "PeerTransport",
        dependencies: [
            "CoreTypes", "Consensus", "PeerWire", "PosixIO", "ReplicaEngine", "Clustering", "TLS", "Cryptography",
            system, nioCore, nioPosix, logging,
        ],
        path: "Sources/Network/PeerTransport", swiftSettings: standard),
    .target(
        name: "ControlSocket", dependencies: ["PosixIO", system, nioCore, nioPosix],
        path: "Sources/Network/ControlSocket",
        swiftSettings: standard),
    .target(
        name: "HTTPPort", dependencies: ["PosixIO", "TLS", nioCore, nioPosix, nioHTTP],
        path: "Sources/Network/HTTPPort",
        swiftSettings: standard),
    .target(
        name: "ZooKeeperServer",
        dependencies: [
            "CoreTypes", "ZooKeeperWire", "Consensus", "PeerWire", "ZnodeTree", "PosixIO", "ReplicaEngine",
            "Gateway", "PeerTransport", "Clustering", "ControlSocket", "HTTPPort", "TLS", "Login", "Cryptography",
            "TypedText", nioCore, nioPosix, logging, system, deque,
        ],
        path: "Sources/Network/ZooKeeperServer", swiftSettings: standard),
    .target(
        name: "ConfigurationParser",
        dependencies: [
            "CoreTypes", "Consensus", "ZnodeTree", "PosixIO", "ReplicaEngine", "Gateway", "TLS", "Login",
            "Cryptography", "ZooKeeperServer", "TypedText", system,
        ],
        path: "Sources/Network/ConfigurationParser", swiftSettings: cold),
]

let facade: [Target] = [
    .target(
        name: "AviaryCommon", dependencies: ["CoreTypes", "ZooKeeperWire", "ZnodeTransactions", "PosixIO", deque],
        path: "Sources/AviaryCommon",
        swiftSettings: standard),
    .target(
        name: "Aviary",
        dependencies: [
            "CoreTypes", "ZooKeeperWire", "Consensus", "ZnodeTree", "PosixIO", "DurableLog", "ZnodeStore",
            "SnapshotFile", "ReplicaEngine", "DirectoryTools", "Clustering", "AviaryCommon", overNetwork, overTLS,
            "ZnodeTransactions", clientServer, system, deque, logging, metrics,
        ],
        path: "Sources/Aviary", swiftSettings: standard),
    .target(
        name: "AviaryClient",
        dependencies: [
            "AviaryCommon", "CoreTypes", "ZooKeeperWire", "ZnodeTransactions", "TLS", "Login", nioCore, nioPosix,
            logging, deque,
        ],
        path: "Sources/AviaryClient", swiftSettings: standard),
    .target(
        name: "AviaryService", dependencies: ["Aviary", serviceLifecycle], path: "Sources/AviaryService",
        swiftSettings: standard),
]

/// The in-memory file system and store, and the simulator. No product depends on them.
let simulation: [Target] = [
    .target(
        name: "TestDoubles", dependencies: ["CoreTypes", "ZooKeeperWire", "ZnodeTree", "PosixIO", system],
        path: "Tests/TestDoubles", swiftSettings: strict),
    .target(
        name: "Simulation",
        dependencies: [
            "CoreTypes", "ZooKeeperWire", "Consensus", "PeerWire", "ZnodeTree", "PosixIO", "DurableLog", "SnapshotFile",
            "ReplicaEngine", "Clustering", "Gateway", "TestDoubles", "ZnodeTransactions", "AviaryCommon",
            "Aviary", "AviaryClient", logging, system,
        ],
        path: "Tests/Simulation", swiftSettings: strict),
]

let tools: [Target] = [
    .target(name: "ToolOutput", path: "Tools/ToolOutput", swiftSettings: standard),
    .target(
        name: "ServerLog", dependencies: ["CoreTypes", "PosixIO", "ZooKeeperServer", logging, system],
        path: "Tools/ServerLog", swiftSettings: standard),
    .executableTarget(
        name: "aviaryd",
        dependencies: [
            "CoreTypes", "PosixIO", "DurableLog", "ReplicaEngine", "PeerTransport", "ZooKeeperServer",
            "ConfigurationParser", "ServerLog", "TypedText", nioCore, nioPosix, logging, argumentParser, unixSignals,
            system,
        ],
        path: "Tools/aviaryd", swiftSettings: cold),
    .executableTarget(
        name: "aviaryctl",
        dependencies: [
            "CoreTypes", "ZooKeeperWire", "Consensus", "ZnodeTree", "DurableLog", "ReplicaEngine", "DirectoryTools",
            "ControlSocket", "Aviary", "AviaryClient", "Login", "PosixIO", "TLS", "ToolOutput", argumentParser, system,
            "ZooKeeperServer", "ConfigurationParser", "Clustering", "HTTPPort", "ZooKeeperMigration", "TypedText",
            nioCore, nioPosix,
        ],
        path: "Tools/aviaryctl",
        swiftSettings: standard),
    .executableTarget(
        name: "simulate", dependencies: ["Simulation", "CoreTypes", "ToolOutput", argumentParser],
        path: "Tools/simulate", swiftSettings: cold),
    .executableTarget(name: "lint", path: "Tools/lint", swiftSettings: cold),
    .systemLibrary(name: "CSQLite", path: "Benchmarks/CSQLite", providers: [.apt(["libsqlite3-dev"])]),
    .target(
        name: "CBenchmark", path: "Benchmarks/CBenchmark", cSettings: strictC,
        linkerSettings: [.linkedLibrary("ssl"), .linkedLibrary("crypto")]),
    .target(
        name: "BenchmarkSupport",
        dependencies: ["CBenchmark", "CLMDB", "CoreTypes", "PosixIO", "TLS", "ToolOutput", "TypedText", histogram],
        path: "Benchmarks/BenchmarkSupport", swiftSettings: standard),
    .executableTarget(
        name: "aviary-bench",
        dependencies: [
            "BenchmarkSupport", "CSQLite", "Aviary", "AviaryClient", "CoreTypes", "DirectoryTools", "ToolOutput",
            "ZooKeeperMigration", "TypedText", argumentParser,
        ],
        path: "Benchmarks/aviary-bench", swiftSettings: standard),
]

/// Declares the test target of a module, which is named after it and has its own folder.
///
/// - Parameter data: the folder of test data, which is excluded from the sources.
func tests(_ module: String, _ more: Target.Dependency..., data: String? = nil) -> Target {
    .testTarget(
        name: "\(module)Tests", dependencies: [.target(name: module), "TestSupport", "TestDoubles"] + more,
        path: "Tests/\(module)Tests", exclude: data.map { [$0] } ?? [], swiftSettings: standard)
}

let verification: [Target] = [
    .target(
        name: "TestSupport", dependencies: ["CoreTypes", "PosixIO", "TestDoubles", system],
        path: "Tests/TestSupport",
        swiftSettings: standard),
    tests("CoreTypes"),
    tests("ZooKeeperWire", "CoreTypes", data: "Golden"),
    tests("ZnodeTransactions", "CoreTypes", "ZooKeeperWire", "ZnodeTree", "ReplicaEngine", data: "Golden"),
    tests("Consensus", "CoreTypes", data: "testdata"),
    tests("PeerWire", "CoreTypes", "Consensus", data: "testdata"),
    tests("ZnodeTree", "CoreTypes", "ZooKeeperWire", data: "Golden"),
    tests("PosixIO", "CoreTypes", system),
    tests("DurableLog", "PosixIO", "CoreTypes", system, data: "Golden"),
    tests("LMDB", "CLMDB", "CoreTypes", "PosixIO", system),
    // A workload whose system calls a store test records.
    .executableTarget(
        name: "store-workload", dependencies: ["CoreTypes", "ZnodeTree", "ZnodeStore", "ZooKeeperWire", system],
        path: "Tests/StoreWorkload", swiftSettings: standard),
    // Feeds a large number of inputs to the decoders of requests and configuration files.
    .executableTarget(
        name: "decoder-inputs",
        dependencies: ["AviaryCommon", "CoreTypes", "ConfigurationParser", "ZooKeeperServer", "ZooKeeperWire"],
        path: "Tests/DecoderInputs", swiftSettings: standard),
    // A program with an embedded store, which a test kills.
    .executableTarget(
        name: "embedded-workload", dependencies: ["Aviary"], path: "Tests/EmbeddedWorkload", swiftSettings: standard),
    // Small programs in the style of real applications, which a test also kills.
    .executableTarget(
        name: "sample-programs", dependencies: ["Aviary", "AviaryClient", logging], path: "Tests/SamplePrograms",
        swiftSettings: [.swiftLanguageMode(.v6)] + warnings),
    tests(
        "ZnodeStore", "store-workload", "LMDB", "SnapshotFile", "PosixIO", "ZnodeTree",
        "ZooKeeperWire", "CoreTypes", "ReplicaEngine", "Simulation", system, data: "Golden"),
    tests("LZ4", "CoreTypes"),
    tests("SnapshotFile", "PosixIO", "CoreTypes", system, data: "Golden"),
    tests(
        "ReplicaDirectory", "Consensus", "CoreTypes", "ZnodeTree", "PosixIO", "DurableLog", "SnapshotFile", system),
    tests(
        "ReplicaEngine", "ReplicaDirectory", "Consensus", "PeerWire", "CoreTypes", "ZooKeeperWire", "ZnodeTree",
        "PosixIO",
        "DurableLog", "ZnodeStore", "SnapshotFile", "Simulation", system),
    tests(
        "DirectoryTools", "Aviary", "CoreTypes", "PosixIO", "DurableLog", "ReplicaEngine", "ZnodeTree", "ZooKeeperWire",
        system),
    tests(
        "ZooKeeperMigration", "DirectoryTools", "CoreTypes", "PosixIO", "ReplicaEngine", "ZnodeTree",
        "ZooKeeperWire", system, data: "Golden"),
    tests("TypedText"),
    tests(
        "PeerTransport", "CoreTypes", "Clustering", "Consensus", "PeerWire", "PosixIO", nioCore, nioPosix, logging),
    tests("ControlSocket", "PosixIO", system, nioCore, nioPosix),
    tests("HTTPPort", nioCore, nioPosix),
    tests("Cryptography"),
    tests("TLS", "CoreTypes", "PosixIO", nioCore, nioEmbedded, logging, system, data: "Golden"),
    tests("Login"),
    tests("Clustering", "CoreTypes", "Consensus", "PeerWire", "ReplicaEngine", logging),
    tests(
        "Gateway", "CoreTypes", "ZooKeeperWire", "ZnodeTree", "ReplicaEngine", "Simulation", "PosixIO", logging),
    tests("Simulation", "CoreTypes", "ZooKeeperWire", "Consensus", "ReplicaEngine"),
    tests(
        "ZooKeeperServer", "Gateway", "CoreTypes", "Cryptography", "ZooKeeperWire", "ReplicaEngine", "ZnodeTree",
        nioCore,
        nioPosix,
        logging, system),
    tests("ConfigurationParser", "ZooKeeperServer", "CoreTypes", "ReplicaEngine"),
    tests("AviaryCommon", "CoreTypes", "ZooKeeperWire", "ZnodeTransactions"),
    tests("Aviary", "AviaryClient", "AviaryCommon", "CoreTypes", "ZooKeeperWire", "ReplicaEngine", "PosixIO", system),
    // Tests of programs that embed a store, compiled with an application's ordinary settings.
    .testTarget(
        name: "ProgramTests",
        dependencies: ["Aviary", "TestSupport"],
        path: "Tests/ProgramTests",
        swiftSettings: [.swiftLanguageMode(.v6)] + warnings),
    // Checks the client against a server that a test has started.
    .executableTarget(
        name: "client-check", dependencies: ["AviaryClient"], path: "Tests/ClientCheck", swiftSettings: standard),
    tests("AviaryClient", "CoreTypes", nioCore),
    tests("AviaryService", "Aviary", logging, metrics, serviceLifecycle),
    tests("BenchmarkSupport", "CoreTypes", "ZooKeeperWire"),
    tests("lint"),
]

let package = Package(
    name: "aviary",
    products: [
        .library(name: "Aviary", targets: ["Aviary"]),
        .library(name: "AviaryClient", targets: ["AviaryClient"]),
        .library(name: "AviaryService", targets: ["AviaryService"]),
        .executable(name: "aviaryd", targets: ["aviaryd"]),
        .executable(name: "aviaryctl", targets: ["aviaryctl"]),
    ],
    traits: [
        .default(enabledTraits: ["Network"]),
        .trait(name: "Network", description: "Embedded stores can be replicas that reach each other over TCP."),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.0"),
        .package(url: "https://github.com/apple/swift-system", from: "1.8.1"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", .upToNextMinor(from: "0.2.0")),
    ],
    targets: core + storage + engine + network + facade + simulation + tools + verification
)
