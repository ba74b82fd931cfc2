/// Opens and expires sessions, and delivers results, events and barriers to them.
struct SessionSubsystem {
    let acls: ACLChecks
    let activity: ActivityReports
    let expiry: SessionExpiry
    let revocations: Revocations
    let lifecycle: Sessions
    let handover: DeadlineHandover
    let clock: ClusterClock
    let reaper: Reaper
    let delivery: Delivery
    let barriers: Barriers

    init(
        state: EngineState, commands: CommandSubsystem, maintenance: MaintenanceSubsystem,
        integrity: IntegritySubsystem, replication: ReplicationSubsystem
    ) {
        let intake = replication.intake
        acls = ACLChecks(state.parts.shared, commands.versions, setting: state.parts.options.aclSetting)
        activity = ActivityReports(state: state)
        expiry = SessionExpiry(state: state, intake: intake, activity: activity)
        revocations = Revocations(
            state: state, suspects: integrity.suspects, intake: intake, forwarder: replication.forwarder)
        lifecycle = Sessions(
            state: state, intake: intake, hosts: replication.hosts, expiry: expiry, revocations: revocations)
        handover = DeadlineHandover(state: state, expiry: expiry)
        clock = ClusterClock(state: state)
        reaper = Reaper(state: state, intake: intake, clock: clock)
        delivery = Delivery(
            state: state, acls: acls, deferred: maintenance.deferred, forwarder: replication.forwarder,
            sessions: lifecycle)
        barriers = Barriers(state: state, intake: intake, delivery: delivery)
    }

    /// Continues from a tree that an installed snapshot has replaced.
    func reset(to tree: InstalledTree) {
        clock.advance(to: tree.time)
        lifecycle.reset(highest: tree.highestOwnSession)
        delivery.reset()
        barriers.removeAll()
    }
}
