import ArgumentParser
import AviaryClient
import CoreTypes
import ToolOutput
import ZooKeeperWire

struct ACLCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "acl", abstract: "Print or replace a znode's ACL on a running server.",
        discussion: """
            Examples:
              aviaryctl acl get /app
              aviaryctl acl set /app user:billing:cdrwa world:anyone:r --login billing.txt
            """, subcommands: [Get.self, Replace.self])

    struct Get: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print one scheme:name:permissions per line.")
        @Argument(help: "The path of the znode.") var path: String
        @OptionGroup var server: ServerOptions
        @Flag(help: "Print one JSON object: path, version, acl.") var json = false

        func run() async throws {
            try await server.ask { client in
                // Read first, so that a concurrent change makes the version too old, not too new.
                let version = json ? try? await client.exists(path)?.aclVersion : nil
                let rules = try await client.acl(of: path)
                if rules.contains(where: { $0.scheme == "digest" && $0.identity.hasSuffix(":x") }) {
                    printError("aviaryctl: the digests are hidden, because this client lacks the permission a")
                }
                let rows = rules.map {
                    [$0.scheme, $0.identity, Permissions(rawValue: $0.permissions.rawValue).letters]
                }
                guard json else {
                    return print(rows.map { shown($0.joined(separator: ":").utf8) }.joined(separator: "\n"))
                }
                let entries: [JSONValue] = rows.map {
                    .object([("scheme", .text($0[0])), ("id", .text($0[1])), ("permissions", .text($0[2]))])
                }
                print(
                    jsonObject([
                        ("path", .text(path)), ("version", version.map { .signed(Int64($0)) } ?? JSONValue.none),
                        ("acl", .list(entries)),
                    ]))
            }
        }
    }

    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Replace the whole ACL of one znode. Its children keep theirs.")
        @Argument(help: "The path of the znode.") var path: String
        @Argument(help: "One scheme:name:permissions per argument, such as world:anyone:r.") var entries: [String]
        @Option(help: "Fail unless the ACL has this version, as in acl get --json.") var version: Int32?
        @OptionGroup var server: ServerOptions

        func run() async throws {
            let rules = try entries.map { try AccessRule(parsing: $0, as: "an entry") }
            // A name may contain commas, so zkCli's list would pass for one entry that matches nobody.
            if entries.contains(where: { $0.contains(/:[cdrwa]+,(world|auth|digest|ip|sasl|x509|user):/) }) {
                throw ValidationError("separate the entries with spaces, not with commas")
            }
            if rules.contains(where: { ACLEntry(permissions: [], scheme: $0.scheme, id: $0.identity).lacksDigest }) {
                throw ValidationError(
                    "a digest entry needs the hash of the password, or it matches no client; use auth::cdrwa with --login"
                )
            }
            try await server.ask { client in
                print("ACL version \(try await client.setACL(path, rules, version: version).aclVersion)")
            }
        }
    }
}

extension AccessRule {
    /// - Parameter subject: what to call the text in an error message.
    init(parsing text: String, as subject: String) throws {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count >= 3, let letters = parts.last, !letters.isEmpty, letters.allSatisfy({ "cdrwa".contains($0) })
        else {
            throw ValidationError("\(subject) must be scheme:name:permissions, with permissions from the letters cdrwa")
        }
        self.init(
            .init(rawValue: ZooKeeperWire.Permissions(letters: String(letters)).rawValue), scheme: String(parts[0]),
            identity: parts.dropFirst().dropLast().joined(separator: ":"))
    }
}
