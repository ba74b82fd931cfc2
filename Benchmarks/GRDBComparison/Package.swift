// swift-tools-version: 6.2
// A separate package, so that building Aviary never fetches GRDB. The symbolic links share sources with aviary-bench.

import PackageDescription

let package = Package(
    name: "GRDBComparison",
    dependencies: [
        .package(name: "aviary", path: "../..", traits: []),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
    ],
    targets: [
        .executableTarget(
            name: "grdb-comparison",
            dependencies: [
                .product(name: "Aviary", package: "aviary"),
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "GRDB", package: "GRDB.swift"),
            ],
            swiftSettings: [
                .enableUpcomingFeature("ExistentialAny"),
                .enableUpcomingFeature("InternalImportsByDefault"),
                .enableUpcomingFeature("MemberImportVisibility"),
                .treatAllWarnings(as: .error),
            ])
    ]
)
