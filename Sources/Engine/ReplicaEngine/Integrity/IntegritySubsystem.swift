/// Detects diverged trees, old disk images and duplicate servers.
struct IntegritySubsystem {
    let suspects: SuspectSessions
    let digests: DigestExchange
    let directories: KnownDirectories
    let positions: SyncedPositions
    let peerMemory: PeerMemory

    init(state: EngineState, commands: CommandSubsystem, maintenance: MaintenanceSubsystem) {
        suspects = SuspectSessions(state: state, deferred: maintenance.deferred)
        digests = DigestExchange(
            state: state, receiver: maintenance.receiver, deferred: maintenance.deferred,
            history: HistoryExchange(state: state, suspects: suspects), suspects: suspects)
        directories = KnownDirectories(state: state)
        positions = SyncedPositions(state: state)
        peerMemory = PeerMemory(
            state: state, directories: directories, positions: positions)
    }

    /// Continues from a tree that an installed snapshot has replaced.
    func reset() { digests.reset() }
}
