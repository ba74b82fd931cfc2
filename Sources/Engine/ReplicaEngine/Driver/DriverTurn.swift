package import CoreTypes

/// The order in which a server, an embedded store and the simulator advance an engine. A driver says only what has happened.
///
/// Input goes to the log first, so that the disk works while completed slots are applied. Completions come before the tick, so
/// that no timeout fires for work that is done.
package struct DriverTurn {
    package enum Input {
        case none
        case forLogThread
        /// The driver's thread may write the log itself.
        case forThisThread
    }

    package enum Completions {
        /// Only those of a log write in this turn.
        case own
        case all
        /// Also continues the work that the engine has paused in favour of the driver's other work.
        case resuming
    }

    private let input: Input
    private let completions: Completions
    private let tick: Tick?

    package init(input: Input = .none, completions: Completions = .own, tick: Tick? = nil) {
        self.input = input
        self.completions = completions
        self.tick = tick
    }

    /// - Parameters:
    ///   - afterInput: runs before any result is delivered.
    ///   - react: the driver's own work. Returns whether the engine may have new commands or messages to pass on.
    @inline(__always)
    package func run(
        on engine: ReplicaEngine, afterInput: (_ hasWrittenLog: Bool) -> Void = { _ in }, react: () -> Bool = { false }
    ) {
        let hasWrittenLog = input != .none && engine.endOfInput(writesLog: input == .forThisThread)
        afterInput(hasWrittenLog)
        if hasWrittenLog || completions != .own { engine.processCompletions(resumes: completions == .resuming) }
        if let tick { engine.tick(now: tick) }
        if react() || tick != nil { engine.endOfInput() }
    }
}
