/// The result of a simulation.
package struct WorldReport: Sendable {
    package var options: WorldOptions
    package var plan: WorldPlan
    /// Nil if the run passed.
    package var failure: WorldFailure?
    /// The hash of all events. The same options give the same hash.
    package var traceHash: UInt64
    package var counters: WorldCounters
    package var network: NetworkCounters
    package var hardship: Hardship
    var slowness: Slowness?
    var sessionPlan: SessionPlan
    var origin: Origin
    package var situations: Set<Situation>
    package var stepCount: UInt64
    package var time: SimulatedTime
    package var operationCount: Int
    /// The number of independently checked sets of znodes for which the linearizability search reached its limit
    /// without a verdict.
    package var undecidedCount = 0
}

extension WorldReport: CustomStringConvertible {
    package var description: String {
        let counts = counters.named.filter { $0.count > 0 }.map { "\($0.name) \($0.count)" }.joined(separator: ", ")
        return """
            seed \(options.seed): \(options)
            \(plan)
            \(slowness?.description ?? hardship.description); \(origin); sessions: \(sessionPlan)
            \(counts); \(network)
            situations: \(situations.map(\.rawValue).sorted())
            \(stepCount) steps, \(time.rawValue) us, \(operationCount) operations, trace \
            \(String(traceHash, radix: 16))
            """
    }
}

/// The reason why a simulation failed.
package struct WorldFailure: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: String, Sendable {
        /// A guarantee was violated.
        case safety
        /// The cluster did not make the required progress in time.
        case liveness
    }

    package var kind: Kind
    package var text: String
    /// The number of events before the failure.
    package var step: UInt64 = 0
    package var time = SimulatedTime.zero

    package var description: String {
        "\(kind.rawValue), at step \(step), \(time.rawValue) us: \(text)"
    }
}
