extension Experiment {
    /// Measures rows on modeled volumes. One system runs at a time, because the volumes are in memory.
    ///
    /// - Parameters:
    ///   - znodeCount: the size of every tree, or nil for each row's default.
    ///   - seconds: the duration of a row, or nil for its default.
    ///   - model: the volume of each replica, given the number of replicas.
    package func volume(
        rows: [VolumeRow], znodeCount: Int?, seconds: (VolumeRow) -> Double?, model: (Int) -> VolumeModel
    ) throws -> Findings {
        for recipe in recipes { try recipe.checkInstalled() }
        var findings = Findings()
        findings.hasServerColumns = true
        var remaining = rows[...]
        while var setup = remaining.first?.setup {
            let group = remaining.prefix { $0.setup == setup }
            remaining.removeFirst(group.count)
            setup.znodeCount = znodeCount ?? setup.znodeCount
            for var recipe in recipes {
                recipe.replicaCount = setup.replicaCount
                recipe.volume = model(setup.replicaCount)
                recipe.sizeHeap(forTreeByteCount: setup.znodeCount * (400 + setup.valueByteCount))
                if recipe.isAviary { recipe = recipe.setting("autopurge.snapRetainCount", to: 1) }
                try MeasuredServer.with(recipe, in: directory) { server in
                    let trial = try VolumeTrial(server, setup)
                    for row in group { try trial.measure(row, seconds: seconds(row) ?? row.usualSeconds) }
                    findings.add(trial.findings)
                }
            }
        }
        let peers = recipes.filter(\.isZooKeeper).map(\.name)
        for row in rows {
            for recipe in recipes where recipe.isAviary { row.evaluate(recipe.name, peers: peers, in: &findings) }
        }
        return findings
    }
}
