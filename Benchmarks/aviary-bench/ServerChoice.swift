import ArgumentParser
import BenchmarkSupport

extension TLSVersion: ExpressibleByArgument {}

/// Which program a server's name stands for.
struct ServerChoice: ParsableArguments {
    @Option(help: "The aviaryd to start; the one beside this tool when left out.")
    var aviaryd: String?
    @Option(
        name: .customLong("aviaryd-argument"), parsing: .unconditionalSingleValue,
        help: "A further argument for aviaryd; may be repeated.")
    var aviarydArguments: [String] = []
    @Option(help: "The version of TLS for the servers whose names end in -tls.")
    var tlsVersion = TLSVersion.v13
    @Option(help: "The etcd to start.")
    var etcd = "/usr/bin/etcd"
    @Option(help: "Words before each server's command, of a program that becomes the server: 'taskset -c 1'.")
    var wrapper: String?

    /// The recipes for a list of names, separated by commas, each of them for so many replicas; the floor has one.
    func recipes(_ list: String, replicaCount: Int, valueByteCount: Int) throws -> [ServerRecipe] {
        // `NAME=HOST:PORT,HOST:PORT` holds commas of its own: what looks like an address belongs to the name before it.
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
            throw BenchmarkError("name at least one server, and none twice")
        }
        for index in recipes.indices {
            recipes[index].valueByteCount = valueByteCount
            if recipes[index].program != .floor { recipes[index].replicaCount = replicaCount }
        }
        return recipes
    }

    /// The same for a command that kills or configures its servers, and needs their sessions.
    func ownTrees(_ list: String, replicaCount: Int = 1) throws -> [ServerRecipe] {
        let recipes = try recipes(list, replicaCount: replicaCount, valueByteCount: 0)
        for recipe in recipes where !recipe.isOwnTree {
            throw BenchmarkError(
                "\(recipe.name) cannot take part: only an aviaryd or a ZooKeeper that this tool starts")
        }
        return recipes
    }

    /// The recipe for one name.
    func recipe(_ text: String) throws -> ServerRecipe {
        var recipe = try bareRecipe(text)
        recipe.wrapper = wrapper?.split(separator: " ").map(String.init) ?? []
        return recipe
    }

    private func bareRecipe(_ text: String) throws -> ServerRecipe {
        if let equals = text.firstIndex(of: "=") {
            let (name, place) = (String(text[..<equals]), String(text[text.index(after: equals)...]))
            // The name is also that of a directory, which is emptied.
            guard !name.isEmpty, !name.hasPrefix("."), !name.contains("/"), !place.isEmpty else {
                throw BenchmarkError("'\(text)' is not a server: write a plain name before =, and a place behind it")
            }
            if place.contains("/") {
                var recipe = ServerRecipe(name: name, program: .aviaryd(path: place, arguments: aviarydArguments))
                if name.hasSuffix("-tls") { recipe.tls = tlsVersion }
                return recipe
            }
            guard !name.hasSuffix("-tls") else {
                throw BenchmarkError("TLS is measured only with servers that this tool starts")
            }
            let addresses = try place.split(separator: ",").map { try ServerAddress(parsing: String($0)) }
            return ServerRecipe(name: name, program: .running(addresses))
        }
        switch text {
        case "zookeeper": return ServerRecipe(name: text, program: .zooKeeper(isTuned: false))
        case "zookeeper-tuned": return ServerRecipe(name: text, program: .zooKeeper(isTuned: true))
        case "aviaryd-tls", "zookeeper-tls", "zookeeper-tuned-tls":
            var secure = ServerRecipe(name: text, program: try recipe(String(text.dropLast("-tls".count))).program)
            secure.tls = tlsVersion
            return secure
        case "etcd": return ServerRecipe(name: text, program: .etcd(path: etcd))
        case "floor": return ServerRecipe(name: text, program: .floor)
        case "aviaryd":
            let path = aviaryd ?? ScratchDirectory.sibling("aviaryd")
            return ServerRecipe(name: text, program: .aviaryd(path: path, arguments: aviarydArguments))
        default:
            throw BenchmarkError(
                "'\(text)' is not a server: aviaryd, zookeeper, zookeeper-tuned, one of these with -tls, etcd, floor,"
                    + " NAME=PATH or NAME=HOST:PORT")
        }
    }
}
