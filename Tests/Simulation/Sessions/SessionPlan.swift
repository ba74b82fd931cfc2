import CoreTypes

/// How a run exercises sessions. The choice uses a random generator of its own, so it does not affect the other random
/// choices of the run.
enum SessionPlan: String, Sendable {
    /// Only the ordinary clients run.
    case ordinary
    /// Idle clients run the lock and election recipes beside the ordinary clients, and `SessionFaults` occur.
    case recipes
    /// The same, but the ordinary clients only ping, and other faults are rare. Seconds pass without a write.
    case quiet
    /// The same without the lock recipe, and no client uses the first replica. Even its failure causes no write.
    case idle

    var isQuiet: Bool { self == .quiet || self == .idle }

    init(_ options: WorldOptions, _ hardship: Hardship) {
        var generator = SplitMix64(seed: options.seed ^ 0x5E55)
        if let mutant = options.mutant {
            self = mutant.sessionPlan
        } else if options.isSlow {
            self = .recipes
        } else if hardship.ailing != nil || hardship.strain != nil {
            // These runs confine their faults to one replica, or have none.
            self = .ordinary
        } else {
            self = [.ordinary, .ordinary, .recipes, .recipes, .quiet, .idle][generator.index(6)]
        }
    }

    /// The recipe of each idle client.
    var recipes: [Recipe.Kind] {
        switch self {
        case .ordinary: []
        case .recipes, .quiet: [.lock, .lock, .lock, .election, .election]
        case .idle: [.election, .election]
        }
    }

    /// The factor by which the safety phase is lengthened, so that it spans several long faults.
    var stepCountFactor: Int { isQuiet ? 2 : 1 }

    func adjust(_ plan: inout WorldPlan) {
        guard isQuiet else { return }
        plan.nemesisMicroseconds *= 20
        plan.clientMicroseconds = 100_000
    }
}
