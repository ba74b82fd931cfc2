internal import ZnodeTree

/// The state that all subsystems share. Each component keeps only the parts that it uses.
struct EngineState {
    let parts: EngineParts
    let time: DriverClock
    let diagnostics = Diagnostics()
    let faults = Faults()
    let links = PeerLinks()
    let readPoints = ReadPoints()
    /// The results of the slot that is being applied.
    let output = ApplyOutput()
    let consensus: ConsensusDriver
    let slots: Slots
    let cluster: ClusterView
    let gateways: Gateways

    init(_ parts: EngineParts) {
        self.parts = parts
        time = DriverClock(now: parts.now, monotonic: parts.options.clock)
        consensus = ConsensusDriver(parts.consensus)
        slots = Slots(parts.log, applied: parts.appliedSlot, chosen: parts.chosenSlot, appliedZxid: parts.appliedZxid)
        cluster = ClusterView(consensus: consensus, links: links, slots: slots, parts: parts)
        gateways = Gateways(parts.options.replica, runNumber: parts.runNumber)
        output.changes = parts.journal?.makeRecorder()
    }
}
