import ArgumentParser
import CoreTypes

/// Looks after data directories.
@main
struct AviaryControl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "aviaryctl",
        abstract:
            "Looks into data directories of aviaryd, or of an embedding program; backs up, restores and repairs them.",
        discussion: """
            A directory is looked at when no process has it open; while one has, nothing here touches it.

            Exit status: 0 all is well; 1 snapshots differ, or a server refuses; 64 wrong command line; 65 something is damaged, and it was said \
            what; 66 no such znode; 69 no server answers, or not in time; 73 the directory is in use, or cannot be read or written; 74 repair: not without a loss.
            """,
        version: "aviaryctl \(Release.version)",
        groupedSubcommands: [
            CommandGroup(
                name: "Directory",
                subcommands: [
                    InspectCommand.self, VerifyCommand.self, LogCommand.self, StoreCommand.self, RepairCommand.self,
                    RebuildCommand.self,
                    ImportCommand.self, EditCommand.self,
                    RecoverQuorumCommand.self,
                ]),
            CommandGroup(name: "Snapshot", subcommands: [SnapshotCommand.self, RestoreCommand.self]),
            CommandGroup(
                name: "ZooKeeper", subcommands: [ImportZooKeeperCommand.self, ExportZooKeeperCommand.self]),
            CommandGroup(name: "Server", subcommands: [StatusCommand.self, ClusterCommand.self, LeaderCommand.self]),
            CommandGroup(name: "Security", subcommands: [CertificatesCommand.self, UserCommand.self]),
            CommandGroup(
                name: "Client",
                subcommands: [
                    GetCommand.self, ListCommand.self, CreateCommand.self, SetCommand.self, RemoveCommand.self,
                    WatchCommand.self,
                ]),
        ])
}
