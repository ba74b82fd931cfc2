import ArgumentParser
import CoreTypes
import DirectoryTools
import FoundationEssentials
import ReplicaEngine
import ToolOutput
import ZnodeTree
import ZooKeeperWire

/// Prints the znodes of a `ZnodeSource`.
struct StoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store",
        abstract: "Print the znodes in a data directory, an archive or a snapshot.",
        discussion: """
            Shows the newest state, or that of an earlier point in time. Any state but the newest of a stopped \
            server is rebuilt from a snapshot and the log, in a temporary directory.

            Examples:
              aviaryctl store tree /var/lib/aviary /services --depth 3
              aviaryctl store get /var/lib/aviary /config/database
              aviaryctl store dump /var/lib/aviary --json > znodes.jsonl
              aviaryctl store top /var/lib/aviary                 the largest, busiest and oldest znodes
            """,
        subcommands: [Tree.self, Get.self, List.self, Dump.self, Top.self])

    /// Replays the transaction log and runs `body` on the resulting tree, which it only inspects. An error is printed and
    /// converted to an exit code. If replay stops at a slot that only the peers have intact, `body` sees the state before it.
    static func run(_ place: SourceOptions, _ body: (StoppedTree) throws -> Void) throws {
        try exitingOnEngineError {
            let tree = try place.znodes.openAvailable()
            tree.omissions(at: place.moment.point, isLossy: false).warn()
            try body(tree)
            if place.moment.point == .end, tree.isStuck { throw ExitCode.damaged }
        }
    }

    /// Visits the subtree at a path, which must exist. `body` can skip znodes, and returns false to stop.
    static func walk(
        _ tree: StoppedTree, from path: String, onLeave: @escaping (ZnodeWalk.Subtree) -> Void = { _ in },
        _ body: (ZnodeWalk.Place, inout ZnodeWalk) throws -> Bool
    ) throws {
        guard try tree.znode(at: Array(path.utf8)) != nil else { throw missing(path) }
        var (progress, count) = (ProgressReporter(), 0 as UInt64)
        var walk = try ZnodeWalk(tree, from: Array(path.utf8), onLeave: onLeave)
        while let place = try walk.next(), try body(place, &walk) {
            count += 1
            progress.note("reading the store", count, of: tree.tree.nodeCount, "znodes")
        }
    }

    /// Prints the subtree at a path.
    static func dump(_ tree: StoppedTree, from path: String, json: Bool) throws {
        var lines = LineBuffer()
        // Until the dump is complete, its output ends inside an object. No reader can then take a part for the whole.
        var isInObject = false
        try walk(tree, from: path) { place, _ in
            guard json else { return lines.add(shown(place.path) + place.node.summary) }
            let (data, stat) = try tree.contents(of: place.path)
            let list = try tree.acl(of: place.path)
            let object = jsonObject(ZnodeRecord.members(place.path, place.node, data, stat, list))
            return lines.append(
                (exchange(&isInObject, with: true) ? "}\n" : "") + String(object.unicodeScalars.dropLast()))
        }
        if isInObject { _ = lines.add("}") }
        lines.flush()
    }

    static func missing(_ path: String) -> ExitCode {
        ExitCode(66).printing(ZnodePath.flaw(of: path) ?? "\(shown(path.utf8)): the znode does not exist")
    }

    struct Tree: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print a subtree as an indented tree.")
        @OptionGroup var place: SourceOptions
        @Argument(help: "The root of the subtree.")
        var path = "/"
        @Option(help: "The number of levels to show.")
        var depth = 3
        @Option(help: "The number of children to show per znode.")
        var limit = 30

        func validate() throws {
            guard depth >= 0, limit >= 0 else { throw ValidationError("--depth and --limit must not be negative") }
        }

        func run() throws {
            try StoreCommand.run(place) { tree in
                // The number of siblings shown so far at each level.
                var (lines, counts) = (LineBuffer(), [0])
                try StoreCommand.walk(tree, from: path) { place, walk in
                    counts.removeSubrange((place.depth + 1)...)
                    counts[place.depth] += 1
                    counts.append(0)
                    let indent = String(repeating: "  ", count: place.depth)
                    guard place.depth == 0 || counts[place.depth] <= limit else {
                        walk.skipSiblings()
                        return lines.add(indent + "...")
                    }
                    if place.depth >= depth { walk.skipChildren() }
                    let name = place.depth == 0 ? shown(place.path) : shown(place.path.split(separator: 47).last ?? [])
                    return lines.add(indent + name + place.node.summary)
                }
                lines.flush()
            }
        }
    }

    struct Get: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print a znode's data, Stat and ACL.")
        @OptionGroup var place: SourceOptions
        @Argument(help: "The path of the znode.")
        var path: String
        @Flag(help: "Print only the data, unescaped.")
        var raw = false
        @Flag(help: "Print one JSON object.")
        var json = false

        func run() throws {
            try StoreCommand.run(place) { tree in
                let path = Array(self.path.utf8)
                guard let node = try tree.znode(at: path) else { throw StoreCommand.missing(self.path) }
                let (data, stat) = try tree.contents(of: path)
                if raw {
                    var output = LineBuffer()
                    return output.write(data ?? [])
                }
                let list = try tree.acl(of: path)
                if json { return print(jsonObject(ZnodeRecord.members(path, node, data, stat, list))) }
                print(shown(path) + node.summary)
                print(
                    "written   \(TimeText.text(node.mtime)), zxid \(hexadecimal(node.mzxid.rawValue)), version \(stat.version)"
                )
                print("created   \(TimeText.text(node.ctime)), zxid \(hexadecimal(node.czxid.rawValue))")
                print(
                    "children  \(stat.numChildren), changed \(stat.cversion) times, last zxid \(hexadecimal(node.pzxid.rawValue))"
                )
                for entry in list { print("ACL       \(entry.text)") }
                print("data      \(data.map { "\(size($0.count)): \(shown($0))" } ?? "null")")
            }
        }
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "ls", abstract: "List a znode's children.")
        @OptionGroup var place: SourceOptions
        @Argument(help: "The path of the znode.")
        var path = "/"
        @Flag(help: "Print one JSON object per line.")
        var json = false

        func run() throws {
            try StoreCommand.run(place) { tree in
                var lines = LineBuffer()
                try StoreCommand.walk(tree, from: path) { place, walk in
                    guard place.depth > 0, let name = place.path.split(separator: UInt8(ascii: "/")).last else {
                        return true
                    }
                    walk.skipChildren()
                    return lines.add(
                        json ? jsonObject([("name", .text(String(decoding: name, as: UTF8.self)))]) : shown(name))
                }
                lines.flush()
            }
        }
    }

    struct Dump: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print all znodes, parents first, one per line.")
        @OptionGroup var place: SourceOptions
        @Argument(help: "The root of the subtree.")
        var path = "/"
        @OptionGroup var loss: LossOptions
        @Flag(help: "Print one JSON object per line, with data, Stat and ACL.")
        var json = false

        func run() async throws {
            var source = place.znodes
            source.isLossy = loss.lossy
            await source.awaitCurrentState()
            try exitingOnEngineError { try StoreCommand.dump(source.open(), from: path, json: json) }
        }
    }

    struct Top: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Print the largest subtrees, the znodes with the most children or writes, and the oldest ephemerals.")
        @OptionGroup var place: SourceOptions
        @Argument(help: "The root of the subtree.")
        var path = "/"
        @Option(name: .customShort("n"), help: "The number of entries in each list.")
        var count = 10
        @Flag(help: "Print one JSON object.")
        var json = false

        func validate() throws {
            guard (1...10_000).contains(count) else { throw ValidationError("-n must be from 1 to 10000") }
        }

        func run() throws {
            try StoreCommand.run(place) { tree in
                var ranking = ZnodeRanking(count)
                try StoreCommand.walk(tree, from: path, onLeave: { ranking.add($0) }) { _, _ in true }
                let lists: [(name: String, key: String, ranking: ZnodeRanking.Ranking)] = [
                    ("largest subtrees", "largest", ranking.largest),
                    ("most children", "most_children", ranking.mostChildren),
                    ("most often written", "most_written", ranking.mostWritten),
                    ("oldest ephemerals", "oldest_ephemerals", ranking.oldestEphemerals),
                ]
                if json { return print(jsonObject(lists.map { ($0.key, .list($0.ranking.entries.map(object))) })) }
                for list in lists where !list.ranking.entries.isEmpty {
                    print("\(list.name):")
                    for entry in list.ranking.entries {
                        let number =
                            switch list.key {
                            case "largest": size(entry.number)
                            case "oldest_ephemerals": TimeText.text(entry.place.node.ctime)
                            default: "\(entry.number)"
                            }
                        print("  \(number)  \(shown(entry.place.path))")
                    }
                }
            }
        }

        private func object(_ entry: (place: ZnodeWalk.Place, number: Int64)) -> JSONValue {
            .object([
                ("path", .text(String(decoding: entry.place.path, as: UTF8.self))),
                ("number", .signed(abs(entry.number))),
            ])
        }
    }
}

/// The JSON representation of a znode: its path, data, type, Stat and ACL.
enum ZnodeRecord {
    static func members(
        _ path: [UInt8], _ node: Znode, _ data: [UInt8]?, _ stat: Stat, _ list: [ACLEntry]
    ) -> [(name: String, value: JSONValue)] {
        var members: [(name: String, value: JSONValue)] = [("path", .text(String(decoding: path, as: UTF8.self)))]
        members.append(member(data: data))
        if node.owner.isEphemeral { members.append(("session", .text(hexadecimal(node.owner.session.rawValue)))) }
        if node.owner.isContainer { members.append(("container", .flag(true))) }
        if let ttl = node.owner.ttlMilliseconds { members.append(("ttl_ms", .signed(ttl))) }
        members += [
            ("czxid", .signed(stat.czxid)), ("mzxid", .signed(stat.mzxid)), ("pzxid", .signed(stat.pzxid)),
            ("ctime_ms", .signed(stat.ctime)), ("mtime_ms", .signed(stat.mtime)),
            ("version", .signed(Int64(stat.version))), ("cversion", .signed(Int64(stat.cversion))),
            ("aversion", .signed(Int64(stat.aversion))), ("children", .signed(Int64(stat.numChildren))),
            member(acl: list),
        ]
        return members
    }

    static func member(data: [UInt8]?) -> (name: String, value: JSONValue) {
        guard let data else { return ("data", .none) }
        if let text = String(validating: data, as: UTF8.self) { return ("data", .text(text)) }
        return ("data_base64", .text(Data(data).base64EncodedString()))
    }

    static func member(acl: [ACLEntry]) -> (name: String, value: JSONValue) {
        let entries: [JSONValue] = acl.map { entry in
            .object([
                ("scheme", .text(String(decoding: entry.scheme, as: UTF8.self))),
                ("id", .text(String(decoding: entry.id, as: UTF8.self))),
                ("permissions", .text(entry.permissions.letters)),
            ])
        }
        return ("acl", .list(entries))
    }
}

extension ACLEntry {
    fileprivate var text: String { "\(shown(scheme)):\(shown(id)) \(permissions.letters)" }
}

extension Znode {
    /// The details that are printed after a znode's name.
    fileprivate var summary: String {
        var parts: [String] = []
        if childCount > 0 { parts.append("\(childCount) \(childCount == 1 ? "child" : "children")") }
        if dataByteCount > 0 { parts.append(size(dataByteCount)) }
        if owner.isEphemeral { parts.append("ephemeral, session \(hexadecimal(owner.session.rawValue))") }
        if owner.isContainer { parts.append("container") }
        if let ttl = owner.ttlMilliseconds { parts.append("TTL \(ttl) ms") }
        return parts.isEmpty ? "" : "  (\(parts.joined(separator: ", ")))"
    }
}
