/// Limits that bound the simulator's time and memory.
enum SimulationLimits {
    /// The number of placements that one linearizability search may try before it reports its partition as undecided.
    static let linearizationPlacementCountMax = 2_000_000
    /// The number of frames in flight on one simulated link. Further frames are dropped and counted.
    static let linkFrameCountMax = 65_536
}
