/// Admits writes, and moves them and the replicas' progress between this replica and its peers.
struct ReplicationSubsystem {
    let reports: ProgressReports
    let capacity: WriteCapacity
    let intake: CommandIntake
    let reads: BackgroundReads
    let hosts: SessionHosts
    let sender: ConsensusSender
    let forwarder: Forwarder

    init(state: EngineState, commands: CommandSubsystem, maintenance: MaintenanceSubsystem) {
        let records = commands.records
        reports = ProgressReports(
            state: state, records: records, receiver: maintenance.receiver, scheduler: maintenance.scheduler)
        capacity = WriteCapacity(
            state: state, records: records, scheduler: maintenance.scheduler, jobs: maintenance.jobs,
            peers: PeerSpace(state: state, reports: reports))
        intake = CommandIntake(state: state, records: records, capacity: capacity)
        reads = BackgroundReads(state: state, maintenance: maintenance, intake: intake)
        hosts = SessionHosts(state.parts.shared, state.cluster)
        let fetches = FetchResponder(state: state, records: records, reads: reads)
        sender = ConsensusSender(state: state, records: records, hosts: hosts, fetches: fetches)
        forwarder = Forwarder(state: state, intake: intake, sender: sender)
    }

    /// Continues from a tree that an installed snapshot has replaced.
    func reset() { intake.removeAll() }
}
