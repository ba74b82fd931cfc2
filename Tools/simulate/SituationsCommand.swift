import ArgumentParser
import Simulation

/// Runs the simulator's regression tests.
struct SituationsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "situations",
        abstract: "Reach each rare situation in which a fault was once found, and check all guarantees.",
        discussion: """
            Each search begins at a recorded seed, and continues until a run reaches the situation.
            Exit status: 0 success; 64 invalid command line; 128 liveness failure; 129 safety violation; 130 a \
            situation was not reached.
            """)

    @Argument(help: ArgumentHelp("The situations to reach. (default: all)", valueName: "situation"))
    var situations: [Situation] = []
    @Option(help: "The most seeds to run for each situation.") var seeds: UInt16 = 300

    func run() throws {
        let areReached = try (situations.isEmpty ? Situation.allCases : situations).map(reach)
        if areReached.contains(false) { throw ExitCode(130) }
    }

    private func reach(_ situation: Situation) throws -> Bool {
        for (index, options) in situation.candidates.prefix(Int(seeds)).enumerated() {
            let report = World(options).run()
            if let failure = report.failure {
                print("FAILED: \(failure)\nsimulate --seeds 1 \(options)")
                throw ExitCode(failure.kind == .liveness ? 128 : 129)
            }
            guard report.situations.contains(situation) else { continue }
            print("\(situation.rawValue): reached in run \(index + 1), with seed \(options.seed)")
            return true
        }
        print(
            "\(situation.rawValue): NOT REACHED in \(seeds) runs; raise --seeds, and record the seed in Situation.swift"
        )
        return false
    }
}

extension Situation: ExpressibleByArgument {}
