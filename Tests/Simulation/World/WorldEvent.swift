/// A scheduled event. Replicas are identified by index. An event for an earlier process run is ignored.
enum WorldEvent {
    case tick(Int, runCount: Int)
    /// The end of an event-loop iteration.
    case iterationEnd(Int, runCount: Int)
    /// The simulated disk finishes writing and syncing the replica's pending group of log records.
    case logWrite(Int, runCount: Int)
    /// The engine's driver thread is notified of finished log writes and finished maintenance tasks, such as
    /// checkpoints.
    case completions(Int, runCount: Int)
    /// The work of background threads: preparing segments, writing marks and checkpoints.
    case maintenance(Int, runCount: Int)
    /// A timer of a `SimulatedHost`.
    case timer(Int, runCount: Int, number: Int)
    /// A client's next bytes arrive at its replica.
    case toReplica(socket: Int)
    case toClient(link: Int, ReplicaMessage)
    case clientActs(Int)
    case nemesis
    case sessionFault
    /// An operator requests a reconfiguration.
    case change
    /// The standalone server becomes the first member of a cluster.
    case grow
    case observerWaitEnds(Int, runCount: Int)
    case duplicateStops
    case tenantActs
    case loadActs
    case libraryRuns
    case resume(Int, pause: Int)
    case restart(Int)
    case reconnect(Int, Int)
    case partitionEnds
    case diskRecovers(Int)
    case diskSpaceFreed(Int)
    case exit(Int, runCount: Int)
    case directoryReturns(Int)
    case directoryLeaves(Int)

    /// The index of the process that handles the event; nil for events outside any process.
    var replica: Int? {
        switch self {
        case .tick(let place, _), .iterationEnd(let place, _), .logWrite(let place, _), .completions(let place, _),
            .maintenance(let place, _), .observerWaitEnds(let place, _), .timer(let place, _, _):
            place
        default: nil
        }
    }
}
