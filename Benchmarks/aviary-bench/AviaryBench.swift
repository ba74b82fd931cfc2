import ArgumentParser
import BenchmarkSupport
import CoreTypes
import Glibc

/// The entry point of the tool. Each subcommand has its own file.
@main
struct AviaryBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "aviary-bench",
        abstract: "Benchmark your own cluster, or compare Aviary with ZooKeeper, etcd and baselines.",
        discussion: """
            Start with 'aviary-bench check', which takes about a minute. 'server' and 'cluster' measure sustained \
            rates, and compare servers.

            Servers are compared within one run, in alternating rounds. The disk and loopback baselines are measured \
            in the same run and printed with the results. Do not compare results from different machines or days.

            Results go to standard output, and progress goes to standard error. Each run keeps its temporary data \
            in a new subdirectory of .aviary-bench or of --directory. A comparison needs about 20 GB on a real disk.

            Exit codes:
              0   success
              1   a measurement failed, a reply was wrong, or the output failed; discard all results
              2   a goal, or a bound of --require or --limits, was missed
              3   recovery found that an acknowledged write was lost
              4   the results are valid, but the run's znodes remain on a running server
              64  invalid command line
            An interrupted run ends by its signal.
            """,
        version: "aviary-bench \(Release.version)",
        subcommands: [CheckCommand.self, ServerCommand.self, ClusterCommand.self],
        groupedSubcommands: [
            CommandGroup(
                name: "Workload",
                subcommands: [
                    SweepCommand.self, CoordinationCommand.self, ReplayCommand.self, ReadsCommand.self,
                    ScaleCommand.self,
                    WorkloadCommand.self, CompareCommand.self,
                ]),
            CommandGroup(
                name: "Failure and stress",
                subcommands: [
                    TimelineCommand.self, RecoveryCommand.self, BystanderCommand.self, SlowDiskCommand.self,
                    VolumeCommand.self, SoakCommand.self,
                ]),
            CommandGroup(name: "Embedded store", subcommands: [EmbeddedCommand.self, CollectionsCommand.self]),
            CommandGroup(name: "Preset", subcommands: [CurvesCommand.self, ResultsCommand.self, CrowdCommand.self]),
            CommandGroup(
                name: "Developer",
                subcommands: [
                    DiskCommand.self, LMDBCommand.self, FloorServerCommand.self, CoresCommand.self, CountsCommand.self,
                ]),
        ],
        defaultSubcommand: ServerCommand.self)

    /// The handler runs on whichever thread ends the process, so it must not be declared in `main`, on the main actor.
    private static func cleanUpAtExit() {
        atexit {
            flushOutput()
            RunDirectory.removeAll()
            Interruption.endProcessIfPending()
        }
    }

    static func main() async {
        cleanUpAtExit()
        await main(nil)
        do {
            try requireOutput()
        } catch {
            exit(withError: error)
        }
        if Workspace.hasFailedCleanup { exit(withError: ExitCode(4)) }
    }
}
