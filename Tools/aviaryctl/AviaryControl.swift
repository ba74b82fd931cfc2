import ArgumentParser
import ConfigurationParser
import CoreTypes
import PosixIO
import ReplicaEngine
import Synchronization
import ToolOutput

@main
enum Main {
    static func main() async {
        ProcessExit.install()
        RawArguments.requireText()
        // Each segment of the history takes a descriptor.
        DescriptorLimit.raise()
        let reporters = Mutex<[String: ProgressReporter]>([:])
        WorkProgress.setHandler { activity, done, total, unit in
            reporters.withLock { $0[activity, default: ProgressReporter()].note(activity, done, of: total, unit) }
        }
        await AviaryControl.main(SystemProperty.separate(in: CommandLine.arguments.dropFirst()))
    }
}

/// The administration tool and command-line client.
struct AviaryControl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "aviaryctl",
        abstract:
            """
            Inspect, back up, restore and repair data directories, administer a cluster, and read and write \
            znodes.
            """,
        discussion: """
            Commands that change a data directory need the server or embedding program stopped, and \
            refuse a directory that is in use. Read-only commands also accept the directory of a running server, an \
            archive or a snapshot.

            Exit status: 0 success; 1 the request or the cutover was refused, or differences were found; \
            64 invalid command \
            line; 65 corrupt or invalid data; 66 the znode or session does not exist; 69 no server responded in time, or the \
            cluster is unavailable; 73 the directory is in use, or cannot be read or written; 74 repair would \
            lose data.
            """,
        version: "aviaryctl \(Release.version)",
        groupedSubcommands: [
            CommandGroup(
                name: "Server",
                subcommands: [
                    StatusCommand.self, ClusterCommand.self, TopCommand.self, SessionCommand.self, LogLevelCommand.self,
                    ReloadCommand.self, JobsCommand.self, CompactCommand.self, ScrubCommand.self, PodCommand.self,
                ]),
            CommandGroup(
                name: "Client",
                subcommands: [
                    GetCommand.self, ListCommand.self, CreateCommand.self, SetCommand.self, RemoveCommand.self,
                    ACLCommand.self, WatchCommand.self,
                ]),
            CommandGroup(
                name: "Backup", subcommands: [SnapshotCommand.self, RestoreSubtreeCommand.self, RestoreCommand.self]),
            CommandGroup(name: "Security", subcommands: [CertificatesCommand.self, UserCommand.self]),
            CommandGroup(
                name: "Directory",
                subcommands: [
                    InspectCommand.self, VerifyCommand.self, LogCommand.self, StoreCommand.self, RepairCommand.self,
                    RebuildCommand.self, ImportCommand.self, EditCommand.self, RecoverQuorumCommand.self,
                ]),
            CommandGroup(
                name: "ZooKeeper",
                subcommands: [
                    MigrateCommand.self, ImportZooKeeperCommand.self, CheckZooKeeperCommand.self,
                    TailZooKeeperCommand.self, CutoverCommand.self, ExportZooKeeperCommand.self,
                    MigrationAgentCommand.self,
                ]),
        ])
}
