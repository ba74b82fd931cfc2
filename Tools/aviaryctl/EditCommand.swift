import ArgumentParser
import Aviary
import Consensus
import CoreTypes
import DirectoryTools
import DurableLog
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage
import ToolOutput

/// Edits individual znodes in the data directory of a stopped server.
struct EditCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "edit",
        abstract: "Edit individual znodes of a stopped standalone server, ignoring their ACLs.",
        discussion: """
            Use this for changes that no client can make, such as recovering from an ACL lockout. The change is \
            an ordinary command in the transaction log: "aviaryctl log tail" shows it, and point-in-time recovery \
            can undo it.

            This works only on a standalone server, because an edited replica would diverge from its cluster. In \
            a cluster, configure a superuser instead (DigestAuthenticationProvider.superDigest).

            Examples:
              aviaryctl edit access /var/lib/aviary /locked world:anyone:cdrwa
              aviaryctl edit set /var/lib/aviary /config v2
            """,
        subcommands: [SetData.self, Access.self, Delete.self])

    /// Opens the directory as an embedded store and runs `body`. An `AviaryError` is printed and converted to an exit
    /// code.
    fileprivate static func run(
        _ place: DirectoryOptions, _ archive: String?, _ body: (MetadataStore) async throws -> Void
    ) async throws {
        let incarnation = try requireSoleVoter(place)
        defer { restoreOwner(place, archive, incarnation) }
        do throws(any Error) {
            var options = StoreOptions()
            options.logDirectory = place.logDirectory
            options.archiveDirectory = archive
            // Only the server, which knows its settings, may end a rollback.
            options.holdsUpgrades = true
            // Retain all history, because this tool does not know the server's retention settings.
            options.recordsRetention = false
            options.snapshotCountKept = .max
            options.recoveryWindowSeconds = .max
            options.recoveryWindowByteCount = .max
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
            printError("aviaryctl: \(error.message)")
            switch error.code {
            case .noNode: throw ExitCode(66)
            case .damaged, .newerVersion: throw ExitCode.damaged
            case .directoryInUse, .directoryNotUsable, .diskFull: throw ExitCode(73)
            case .badArguments, .invalidAccess: throw ExitCode(64)
            default: throw ExitCode(1)
            }
        }
    }

    /// Gives the files that the embedded store has written as root to the owner of the data directory.
    private static func restoreOwner(_ place: DirectoryOptions, _ archive: String?, _ incarnation: Incarnation) {
        try? DataDirectory.existing(place.directory, logDirectory: place.logDirectory).release()
        guard let archive else { return }
        let fileSystem = RealFileSystem()
        let folder = LogArchive(FilePath(archive), incarnation, fileSystem: fileSystem).folder
        fileSystem.inheritOwner(at: folder, from: FilePath(place.directory))
    }

    /// Fails unless the directory has been started before and belongs to a standalone server or to the only voter of
    /// its cluster. Opening a directory that was never started would bootstrap a new cluster, and editing one replica
    /// of a larger cluster would make it diverge from its peers.
    private static func requireSoleVoter(_ place: DirectoryOptions) throws -> Incarnation {
        try exitingOnEngineError {
            let directory = try StoppedDirectory(place.directory, logDirectory: place.logDirectory)
            if directory.hasLog, directory.isSoleVoter { return directory.state.identity.incarnation }
            let reason =
                directory.hasLog
                ? """
                cannot edit a replica of a cluster, because it would diverge from its peers; configure a \
                superuser instead
                """
                : "the directory was never started; start the server once first"
            throw EngineError(.directoryNotUsable, "\(place.directory): \(reason)")
        }
    }

    struct SetData: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "set", abstract: "Set a znode's data.")
        @OptionGroup var place: DirectoryOptions
        @OptionGroup var past: ArchiveOptions
        @Argument(help: "The path of the znode.") var path: String
        @Argument(help: "The new data.") var data: String

        func run() async throws {
            try await EditCommand.run(place, past.archive) { store in
                let old = try store.get(path)
                print("\(shown(path.utf8)): \(shown(old.data ?? [])), version \(old.stat.version)")
                try await CollectionMarks.changing(path, to: Array(data.utf8), in: store) {
                    print("is now version \(try await store.set(path, Array(data.utf8)).version)")
                }
            }
        }
    }

    struct Access: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "access", abstract: "Replace a znode's ACL.")
        @OptionGroup var place: DirectoryOptions
        @OptionGroup var past: ArchiveOptions
        @Argument(help: "The path of the znode.") var path: String
        @Argument(
            help: "The new ACL entries, as scheme:id:permissions, such as world:anyone:cdrwa.")
        var rules: [AccessText]

        func run() async throws {
            try await EditCommand.run(place, past.archive) { store in
                let old = try store.acl(of: path).map { AccessText($0).text }.joined(separator: " ")
                print("\(shown(path.utf8)): \(shown(old.utf8))")
                try await store.setACL(path, rules.map(\.rule))
                print("is now \(shown(rules.map(\.text).joined(separator: " ").utf8))")
            }
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Delete a znode that has no children.")
        @OptionGroup var place: DirectoryOptions
        @OptionGroup var past: ArchiveOptions
        @Argument(help: "The path of the znode.") var path: String

        func run() async throws {
            try await EditCommand.run(place, past.archive) { store in
                try await CollectionMarks.changing(path, in: store) { try await store.delete(path) }
                print("\(shown(path.utf8)): deleted")
            }
        }
    }
}

/// An ACL entry in zkCli's format. The ID may contain colons.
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
