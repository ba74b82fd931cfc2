import ArgumentParser
import BenchmarkSupport
import Glibc

extension TLSVersion: ExpressibleByArgument {}

/// Maps server names to the programs to start.
struct ServerChoice: ParsableArguments {
    @Option(help: "Path of the aviaryd to start. (default: the one in this tool's directory)")
    var aviaryd: String?
    @Option(
        name: .customLong("aviaryd-argument"), parsing: .unconditionalSingleValue,
        help: "Additional argument for aviaryd. Can be repeated.")
    var aviarydArguments: [String] = []
    @Option(help: "TLS version for servers whose names end in -tls.")
    var tlsVersion = TLSVersion.v13
    @Option(help: "Path of the etcd to start.")
    var etcd = "/usr/bin/etcd"
    @Option(name: .customLong("zookeeper-class-path"), help: "Class path of ZooKeeper. (default: Debian's package)")
    var classPath: String?
    @Option(help: "Command prefix that execs each server, such as 'taskset -c 1'.")
    var wrapper: String?

    /// Returns the recipes for a comma-separated list of names, each with `replicaCount` replicas.
    func recipes(_ list: String, replicaCount: Int, valueByteCount: Int) throws -> [ServerRecipe] {
        // `NAME=HOST:PORT,HOST:PORT` contains commas itself, so an address belongs to the preceding name.
        var words: [String] = []
        for word in list.split(separator: ",").map(String.init) {
            if let last = words.last, last.contains("="), word.contains(":"), !word.contains("=") {
                words[words.count - 1] += ",\(word)"
            } else {
                words.append(word)
            }
        }
        var recipes = try words.map { try recipe($0) }
        guard !recipes.isEmpty, Set(recipes.map(\.name)).count == recipes.count else {
            throw BenchmarkError(
                "--servers must list at least one server, without duplicates; name a second aviaryd as NAME=PATH")
        }
        for index in recipes.indices {
            recipes[index].valueByteCount = valueByteCount
            recipes[index].replicaCount = replicaCount
        }
        return recipes
    }

    /// Like `recipes`, for commands that kill or configure their servers and need sessions. Accepts only an aviaryd or
    /// ZooKeeper that this tool starts.
    func managedZnodeServers(_ list: String, replicaCount: Int = 1) throws -> [ServerRecipe] {
        let recipes = try recipes(list, replicaCount: replicaCount, valueByteCount: 0)
        try recipes.require(
            \.isManagedZnodeServer, "by this command; use an aviaryd or ZooKeeper that this tool starts")
        return recipes
    }

    /// Like `managedZnodeServers`, for commands that do not support TLS.
    func plaintextZnodeServers(_ list: String) throws -> [ServerRecipe] {
        let recipes = try managedZnodeServers(list)
        try recipes.require({ $0.tls == nil }, "by this command; use a server without TLS")
        return recipes
    }

    /// Like `recipes`, for commands that compare the first server, an aviaryd, with peers that this tool starts.
    func aviaryAndPeers(_ list: String) throws -> [ServerRecipe] {
        let recipes = try recipes(list, replicaCount: 1, valueByteCount: 0)
        guard recipes[0].isAviary, recipes.allSatisfy({ $0.isManagedZnodeServer || $0.isEtcd }) else {
            throw BenchmarkError("--servers must start with an aviaryd, and must not include floor or an address")
        }
        return recipes
    }

    /// The recipe for one name.
    func recipe(_ text: String) throws -> ServerRecipe {
        var recipe = ServerRecipe(name: String(text.prefix { $0 != "=" }), program: try program(text))
        recipe.wrapper = wrapper?.split(separator: " ").map(String.init) ?? []
        recipe.classPath = classPath
        if recipe.name.hasSuffix("-tls") { recipe.tls = tlsVersion }
        return recipe
    }

    private func program(_ text: String) throws -> ServerRecipe.Program {
        if let equals = text.firstIndex(of: "=") {
            let (name, place) = (String(text[..<equals]), String(text[text.index(after: equals)...]))
            // The name is also used for a directory, so it must not be a path.
            guard !name.isEmpty, !name.hasPrefix("."), !name.contains("/"), !place.isEmpty else {
                throw BenchmarkError(
                    """
                    '\(text)' is not a server: use NAME=PATH or NAME=HOST:PORT, with a plain name that has no / or \
                    leading dot
                    """)
            }
            if let slash = place.firstIndex(of: "/"), place[..<slash].contains(":"), access(place, F_OK) != 0 {
                throw BenchmarkError("'\(text)' ends in a chroot, which --servers does not take; pass it as --path")
            }
            if place.contains("/") { return .aviaryd(path: place, arguments: aviarydArguments) }
            guard !name.hasSuffix("-tls") else {
                throw BenchmarkError(
                    "the suffix -tls is only for servers that this tool starts; remove it, and pass --tls")
            }
            return .running(try ConnectionOptions.addresses(place))
        }
        switch text {
        case "zookeeper", "zookeeper-tls": return .zooKeeper(isTuned: false)
        case "zookeeper-tuned", "zookeeper-tuned-tls": return .zooKeeper(isTuned: true)
        case "etcd", "etcd-tuned": return .etcd(path: etcd, isTuned: text != "etcd")
        case "floor": return .floor
        case "aviaryd", "aviaryd-tls":
            return .aviaryd(path: aviaryd ?? ScratchDirectory.sibling("aviaryd"), arguments: aviarydArguments)
        default:
            throw BenchmarkError(
                """
                '\(text)' is not a server: use aviaryd, zookeeper, zookeeper-tuned (each also with -tls), etcd, \
                etcd-tuned, floor, NAME=PATH or NAME=HOST:PORT
                """)
        }
    }
}

extension [ServerRecipe] {
    /// Throws for the first unsupported server. `reason` completes the sentence "NAME is not supported".
    func require(_ isSupported: (ServerRecipe) -> Bool, _ reason: String) throws {
        for recipe in self where !isSupported(recipe) {
            throw BenchmarkError("\(recipe.name) is not supported \(reason)")
        }
    }
}
