import ArgumentParser
import Aviary
import AviaryClient
import CoreTypes
import Glibc
import ToolOutput

struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print a znode's data from a running server.")
    @Argument(help: "The path of the znode.") var path: String
    @OptionGroup var server: ServerOptions
    @Flag(help: "Print one JSON object, including the Stat.") var json = false
    @Flag(help: ServerOptions.readOnlyHelp) var readOnly = false

    func run() async throws {
        try await server.ask(readOnly: readOnly) { client in
            let node = try await client.get(path)
            guard json else {
                if isatty(STDOUT_FILENO) == 1 { return print(shown(node.data ?? [])) }
                var output = LineBuffer()
                return output.write(node.data ?? [])
            }
            print(
                jsonObject([
                    ("path", .text(path)), ("data", node.text.map { .text($0) } ?? .none),
                    ("bytes", .number(UInt64(node.stat.dataByteCount))), ("version", .signed(Int64(node.stat.version))),
                    ("czxid", .signed(node.stat.createdZxid)), ("mzxid", .signed(node.stat.modifiedZxid)),
                    ("ctime_ms", .signed(node.stat.createdMilliseconds)),
                    ("mtime_ms", .signed(node.stat.modifiedMilliseconds)),
                    ("children", .number(UInt64(node.stat.childCount))),
                    ("session", .text(hexadecimal(UInt64(bitPattern: node.stat.ephemeralOwner)))),
                ]))
        }
    }
}

struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List a znode's children on a running server.")
    @Argument(help: "The path of the znode.") var path = "/"
    @Flag(
        name: [.customShort("R"), .long],
        help: "Print the path of every znode in the subtree. The listing is not atomic.")
    var recursive = false
    @Flag(help: "Print each page as it arrives. Children that change meanwhile may or may not appear.") var paged =
        false
    @Flag(help: ServerOptions.readOnlyHelp) var readOnly = false
    @OptionGroup var server: ServerOptions

    private func printPages(_ client: ZooKeeperClient) async throws {
        var (lines, pages) = (LineBuffer(), client.childPages(of: path).makeAsyncIterator())
        while lines.isOpen, let names = try await server.timed({ try await pages.next() }) {
            for name in names where !lines.add(shown(name.utf8)) { break }
            lines.flush()
        }
    }

    func run() async throws {
        if recursive {
            return try await server.run(readOnly: readOnly) {
                try await TreeListing(client: $0, server: server).print(path)
            }
        }
        if paged { return try await server.run(readOnly: readOnly, printPages) }
        try await server.ask(readOnly: readOnly) { client in
            var lines = LineBuffer()
            for name in try await client.children(of: path) where !lines.add(shown(name.utf8)) { break }
            lines.flush()
        }
    }
}

struct CreateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a znode on a running server, and print its path.")
    @Argument(help: "The path of the znode.") var path: String
    @OptionGroup var data: DataOptions
    @Flag(name: .shortAndLong, help: "Create missing parents.") var parents = false
    @Flag(help: "Append a sequence number to the name.") var sequential = false
    @Option(
        help: ArgumentHelp(
            "An ACL entry, such as x509:CN=billing:cdrwa. Repeatable. (default: world:anyone:cdrwa)",
            valueName: "scheme:name:cdrwa"))
    var acl: [String] = []
    @OptionGroup var server: ServerOptions

    func run() async throws {
        if parents, !acl.isEmpty {
            throw ValidationError("--acl cannot be used with --parents; create each znode separately")
        }
        let rules = acl.isEmpty ? [.open] : try acl.map { try AccessRule(parsing: $0, as: "--acl") }
        let bytes = try data.read() ?? []
        try await server.ask(dataByteCount: bytes.count) { client in
            let mode: NodeMode = sequential ? .persistentSequential : .persistent
            try await CollectionMarks.changing(path, to: bytes, creates: true, in: client) {
                print(try await client.create(path, bytes, mode: mode, access: rules, withParents: parents).path)
            }
        }
    }
}

/// A znode's new data.
struct DataOptions: ParsableArguments {
    @Argument(help: "The data of the znode.") var data: String?
    @Option(help: ArgumentHelp("Read the data from a file, byte for byte; - is standard input.", valueName: "path"))
    var file: String?

    func read() throws -> [UInt8]? {
        guard let file else { return data.map(RawArguments.bytes) }
        guard data == nil else { throw ValidationError("give either the data or --file") }
        do {
            return try InputFile.bytes(of: file)
        } catch {
            throw ExitCode(73).printing("cannot read \(shown(file.utf8)): \(error)")
        }
    }
}

struct SetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set", abstract: "Set a znode's data on a running server.")
    @Argument(help: "The path of the znode.") var path: String
    @OptionGroup var data: DataOptions
    @Option(help: "Fail unless the znode has this version.") var version: Int32?
    @OptionGroup var server: ServerOptions

    func run() async throws {
        guard let bytes = try data.read() else { throw ValidationError("give the new data, or --file") }
        try await server.ask(dataByteCount: bytes.count) { client in
            try await CollectionMarks.changing(path, to: bytes, version: version, in: client) {
                print("version \(try await client.set(path, bytes, version: version).version)")
            }
        }
    }
}

struct RemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rm", abstract: "Delete a znode on a running server.")
    @Argument(help: "The path of the znode.") var path: String
    @Flag(name: .shortAndLong, help: "Delete the whole subtree.") var recursive = false
    @Option(help: "Fail unless the znode has this version.") var version: Int32?
    @OptionGroup var server: ServerOptions

    func validate() throws {
        if recursive { try ZnodePath.validate(path) }
        if recursive, version != nil { throw ValidationError("--version cannot be used with --recursive") }
    }

    func run() async throws {
        guard recursive else {
            return try await server.ask { client in
                try await CollectionMarks.changing(path, version: version, in: client) {
                    try await client.delete(path, version: version)
                }
            }
        }
        try await server.run { client in
            var marks = CollectionMarks(client)
            try await server.timed { try await marks.begin(at: path) }
            var removal = TreeRemoval(client, server)
            do {
                try await removal.delete(path)
            } catch {
                if removal.count > 0 { printError("aviaryctl: stopped after deleting \(removal.count) znodes") }
                _ = await server.timed { await marks.finish() }
                throw error
            }
            _ = await server.timed { await marks.finish() }
            print("\(removal.count) znodes deleted")
        }
    }
}
