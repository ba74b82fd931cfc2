/// The layer and module of a file, derived from its path.
struct Zone: Equatable {
    enum Layer: String {
        case core, storage, engine, network, facade, tool, benchmark, test, package

        /// A layer imports no layer of a higher rank. Tools, benchmarks and tests are outside the product's libraries.
        var rank: Int {
            switch self {
            case .core: 0
            case .storage: 1
            case .engine: 2
            case .network: 3
            case .facade: 4
            case .tool, .benchmark, .test, .package: 5
            }
        }
    }

    var layer: Layer
    var module: String

    /// Derives the layer and module from a file's path. Returns nil if the path is not inside any module.
    init?(path: String) {
        let parts = path.split(separator: "/").map(String.init)
        switch parts.first {
        case "Package.swift" where parts.count == 1: self.init(.package, "Package")
        case "Sources" where parts.count >= 4 && Zone.layers[parts[1]] != nil:
            self.init(Zone.layers[parts[1]] ?? .core, parts[2])
        case "Sources" where parts.count >= 3: self.init(.facade, parts[1])
        case "Tools" where parts.count >= 3: self.init(.tool, parts[1])
        case "Benchmarks" where parts.count >= 3: self.init(.benchmark, parts[1])
        case "Tests" where parts.count >= 3: self.init(.test, parts[1])
        default: return nil
        }
    }

    private init(_ layer: Layer, _ module: String) {
        self.layer = layer
        self.module = module
    }

    private static let layers: [String: Layer] = [
        "Core": .core, "Storage": .storage, "Engine": .engine, "Network": .network,
    ]

    /// Whether the layer is Core, Storage, Engine or Network, where the strict rules apply.
    var isInside: Bool {
        switch layer {
        case .core, .storage, .engine, .network: true
        case .facade, .tool, .benchmark, .test, .package: false
        }
    }
}
