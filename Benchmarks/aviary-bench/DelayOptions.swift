import ArgumentParser
import BenchmarkSupport

/// The options that model slower links and disks.
struct DelayOptions: ParsableArguments {
    @Option(help: "Time to add to each round trip between two servers of a cluster.")
    var linkDelayMicroseconds = 0
    @Option(help: "Time to add to each sync. Not supported for etcd.")
    var syncDelayMicroseconds = 0
    @Flag(help: "Give each server a model of a cloud volume; see 'help volume'. Any --volume-* option implies it.")
    var volume = false
    @OptionGroup var limits: VolumeOptions

    var isAnyGiven: Bool { linkDelayMicroseconds > 0 || syncDelayMicroseconds > 0 || volume || limits.isAnyGiven }

    func validate() throws {
        try check(linkDelayMicroseconds, in: 0...200_000, "--link-delay-microseconds")
        try check(syncDelayMicroseconds, in: 0...1_000_000, "--sync-delay-microseconds")
    }

    /// Returns the recipes with these delays. Throws if a server cannot have them, because it would have an advantage.
    func added(to recipes: [ServerRecipe]) throws -> [ServerRecipe] {
        let delays = AddedDelays(linkMicroseconds: linkDelayMicroseconds, syncMicroseconds: syncDelayMicroseconds)
        let model =
            volume || limits.isAnyGiven ? limits.model(replicaCount: recipes.reduce(0) { $0 + $1.replicaCount }) : nil
        try recipes.require(
            { model == nil || $0.isManagedZnodeServer || $0.isEtcd }, "on a volume model; remove it from --servers")
        return try recipes.map { recipe in
            guard !recipe.isExternal || delays == AddedDelays() else {
                throw BenchmarkError(
                    "cannot add delays to \(recipe.name), which is already running; remove it from --servers")
            }
            guard !recipe.isEtcd || syncDelayMicroseconds == 0 else {
                throw BenchmarkError(
                    "cannot delay the syncs of \(recipe.name), which bypasses the C library; remove it from --servers")
            }
            guard recipe.replicaCount > 1 || linkDelayMicroseconds == 0 else {
                throw BenchmarkError(
                    "--link-delay-microseconds needs a cluster, but \(recipe.name) is standalone; use 'cluster' or"
                        + " --replicas 3")
            }
            guard recipe.program != .floor || linkDelayMicroseconds == 0 else {
                throw BenchmarkError("cannot delay the links of \(recipe.name); remove it from --servers")
            }
            var delayed = recipe
            delayed.delays = delays
            delayed.volume = model
            return delayed
        }
    }
}
