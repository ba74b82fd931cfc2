/// Limits that bound the simulator's time and memory.
enum SimulationLimits {
    /// The maximum number of placements (attempts to append an operation to a candidate order) in one linearizability
    /// search. Beyond it, the search reports its partition, a set of znodes that are checked together, as undecided.
    static let linearizationPlacementCountMax = 2_000_000
    /// The number of frames in flight on one simulated link. Further frames are dropped and counted.
    static let linkFrameCountMax = 65_536
}
