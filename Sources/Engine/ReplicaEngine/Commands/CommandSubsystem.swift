/// Appends commands to the transaction log, in the version that the cluster has activated.
struct CommandSubsystem {
    let versions: CommandVersions
    let records: RecordLog

    init(state: EngineState) {
        versions = CommandVersions(state: state, recorder: VersionRecorder(state: state))
        records = RecordLog(state: state, versions: versions)
    }

    /// Continues from a tree that an installed snapshot has replaced.
    func reset(to tree: InstalledTree) {
        versions.recorder.record(tree.commandVersion)
        versions.follow(tree.commandVersion, since: tree.slot)
    }
}
