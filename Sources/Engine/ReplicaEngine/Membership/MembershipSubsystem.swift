internal import ZnodeTree

/// Decides which servers belong to the cluster, which may stop, and which should lead.
struct MembershipSubsystem {
    let profiles: ServerProfiles
    let addressKeeper: AddressKeeper
    let admission: Admission
    let tracker: MembershipTracker
    let leaderPolicy: LeaderPolicy
    let stops: StopPermissions
    let planner: ReconfigurationPlanner
    private let shared: SharedTree

    init(
        state: EngineState, commands: CommandSubsystem, maintenance: MaintenanceSubsystem,
        integrity: IntegritySubsystem, replication: ReplicationSubsystem, sessions: SessionSubsystem
    ) {
        let reports = replication.reports
        shared = state.parts.shared
        profiles = ServerProfiles(state: state, versions: commands.versions)
        addressKeeper = AddressKeeper(state: state)
        admission = Admission(
            state: state, records: commands.records, intake: replication.intake,
            reports: reports, directories: integrity.directories)
        tracker = MembershipTracker(
            state: state, records: commands.records, directories: integrity.directories, positions: integrity.positions,
            admission: admission)
        leaderPolicy = LeaderPolicy(
            state: state, records: commands.records, maintenance: maintenance, replication: replication,
            handover: sessions.handover, admission: admission)
        stops = StopPermissions(state: state, reports: reports, capacity: replication.capacity)
        planner = ReconfigurationPlanner(state: state, versions: commands.versions, reports: reports, stops: stops)
    }

    /// Continues from a tree that an installed snapshot has replaced.
    func reset() {
        shared.withLock { tracker.adopt($0) }
        tracker.readList()
    }
}
