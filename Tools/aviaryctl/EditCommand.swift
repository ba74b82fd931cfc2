import ArgumentParser
import Aviary
import DirectoryTools
import DurableLog
import Glibc
import ReplicaEngine

/// Changes single znodes of a directory that no server has open.
struct EditCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "edit",
        abstract: "Changes single znodes of a stopped server, whatever their access lists say.",
        discussion: """
            For what no client can do, such as a znode that nobody may change any more. The change is a command in the \
            directory's log like any other: "aviaryctl log tail" shows it, and a snapshot of a moment before it undoes it.

            Only for a server that stands alone: a replica of a cluster would differ from the others. There a server takes the \
            superuser of its configuration (DigestAuthenticationProvider.superDigest).

            Examples:
              aviaryctl edit access /var/lib/aviary /locked world:anyone:cdrwa
              aviaryctl edit set /var/lib/aviary /config v2
            """,
        subcommands: [SetData.self, Access.self, Delete.self])

    /// Opens the store as an embedding program does; its errors end the tool.
    fileprivate static func run(
        _ place: DirectoryOptions, _ archive: String?, _ body: (MetadataStore) async throws -> Void
    ) async throws {
        try refuseOthers(place)
        do throws(any Error) {
            var options = StoreOptions()
            options.logDirectory = place.logDirectory
            options.archiveDirectory = archive
            // Only the server knows how many it is to keep.
            options.snapshotCountKept = 1_000
            let store = try await MetadataStore.open(place.directory, options: options)
            do throws(any Error) {
                try await body(store)
            } catch {
                try? await store.close()
                throw error
            }
            try await store.close()
        } catch {
            guard let error = error as? AviaryError else { throw error }
            say("aviaryctl: \(error.message)")
            switch error.code {
            case .noNode: throw ExitCode(66)
            case .damaged, .newerVersion: throw ExitCode.damaged
            case .directoryInUse, .directoryNotUsable, .diskFull: throw ExitCode(73)
            case .badArguments, .invalidAccess: throw ExitCode(64)
            default: throw ExitCode(1)
            }
        }
    }

    /// To open any other directory would found a cluster of one, or set one replica apart from the others.
    private static func refuseOthers(_ place: DirectoryOptions) throws {
        do throws(EngineError) {
            let directory = try StoppedDirectory(place.directory, logDirectory: place.logDirectory)
            if directory.hasLog, directory.state.isSoleVoter { return }
            let reason =
                directory.hasLog
                ? "it is a replica of a cluster, and would differ from the others: name a superuser in the configuration"
                : "it was never started: start the server once"
            throw EngineError(.directoryNotUsable, "\(place.directory): \(reason)")
        } catch {
            say("aviaryctl: \(error)")
            throw ExitCode(error)
        }
    }

    struct SetData: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "set", abstract: "Sets the data of a znode.")
        @OptionGroup var place: DirectoryOptions
        @OptionGroup var past: ArchiveOptions
        @Argument(help: "The znode.") var path: String
        @Argument(help: "Its new data.") var data: String

        func run() async throws {
            try await EditCommand.run(place, past.archive) { store in
                let old = try store.get(path)
                print("\(shown(path.utf8)): \(shown(old.data ?? [])), version \(old.stat.version)")
                print("is now version \(try await store.set(path, Array(data.utf8)).version)")
            }
        }
    }

    struct Access: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "access", abstract: "Replaces the access list of a znode.")
        @OptionGroup var place: DirectoryOptions
        @OptionGroup var past: ArchiveOptions
        @Argument(help: "The znode.") var path: String
        @Argument(
            help: "The new list: scheme:id:permissions, of the letters c, d, r, w and a, such as world:anyone:cdrwa.")
        var rules: [AccessText]

        func run() async throws {
            try await EditCommand.run(place, past.archive) { store in
                let old = try store.access(of: path).map { AccessText($0).text }.joined(separator: " ")
                print("\(shown(path.utf8)): \(shown(old.utf8))")
                try await store.setAccess(path, rules.map(\.rule))
                print("is now \(shown(rules.map(\.text).joined(separator: " ").utf8))")
            }
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Deletes a znode without children.")
        @OptionGroup var place: DirectoryOptions
        @OptionGroup var past: ArchiveOptions
        @Argument(help: "The znode.") var path: String

        func run() async throws {
            try await EditCommand.run(place, past.archive) { store in
                try await store.delete(path)
                print("\(shown(path.utf8)): deleted")
            }
        }
    }
}

/// A rule as zkCli writes it. The identity may have colons.
struct AccessText: ExpressibleByArgument {
    let rule: AccessRule

    private static let letters: [(Character, AccessRule.Permissions)] = [
        ("c", .create), ("d", .delete), ("r", .read), ("w", .write), ("a", .admin),
    ]

    init(_ rule: AccessRule) { self.rule = rule }

    init?(argument text: String) {
        guard let first = text.firstIndex(of: ":"), let last = text.lastIndex(of: ":"), first < last else { return nil }
        var permissions: AccessRule.Permissions = []
        for letter in text[text.index(after: last)...] {
            guard let known = Self.letters.first(where: { $0.0 == letter }) else { return nil }
            permissions.insert(known.1)
        }
        let identity = String(text[text.index(after: first)..<last])
        rule = AccessRule(permissions, scheme: String(text[..<first]), identity: identity)
    }

    var text: String {
        let letters = Self.letters.filter { rule.permissions.contains($0.1) }.map(\.0)
        return "\(rule.scheme):\(rule.identity):\(String(letters))"
    }
}
