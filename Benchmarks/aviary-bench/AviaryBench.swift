import ArgumentParser
import BenchmarkSupport

/// The entry point of the tool. Each subcommand has its own file.
@main
struct AviaryBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "aviary-bench",
        abstract: "Benchmark Aviary against ZooKeeper, etcd and this machine's baselines.",
        discussion: """
            Servers are compared within one run, in alternating rounds. The disk and loopback baselines are measured \
            in the same run and printed with the results. Do not compare results from different machines or days.

            Results go to standard output, and progress goes to standard error. Temporary data is stored in \
            .aviary-bench/ in the working directory, or in --directory. It needs about 20 GB on a real disk.

            Exit codes:
              0   success
              1   a measurement failed or a reply was wrong; discard all results
              2   a --require bound or a limit was missed
              3   recovery found that an acknowledged write was lost
              64  invalid command line
            """,
        subcommands: [
            ServerCommand.self, ClusterCommand.self, ReadsCommand.self, EmbeddedCommand.self, RecoveryCommand.self,
            CollectionsCommand.self,
            SweepCommand.self, ScaleCommand.self, CrowdCommand.self, TimelineCommand.self, SlowDiskCommand.self,
            CoresCommand.self, CountsCommand.self, GoalsCommand.self, CompareCommand.self, FloorServerCommand.self,
            BystanderCommand.self, CoordinationCommand.self, DiskCommand.self,
            LMDBCommand.self, WorkloadCommand.self, ReplayCommand.self, SoakCommand.self, SpeedCommand.self,
            ResultsCommand.self, VolumeCommand.self,
        ],
        defaultSubcommand: ServerCommand.self)
}
