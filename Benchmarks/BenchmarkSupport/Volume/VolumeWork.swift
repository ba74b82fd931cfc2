/// The cumulative work of a server's volumes and background jobs, as an average per replica.
struct VolumeWork {
    private(set) var operations = 0.0
    private(set) var readBytes = 0.0
    private(set) var writtenBytes = 0.0
    private(set) var mergeSteps = 0.0
    private(set) var snapshots = 0.0

    init(of server: MeasuredServer) throws {
        let count = Double(server.volumes.count)
        // ZooKeeper's `snap_count` counts the snapshots that it has sent to followers.
        let snapshotCounter = server.recipe.isZooKeeper ? "zk_cnt_snapshottime" : "zk_snap_count"
        for (volume, address) in zip(server.volumes, server.addresses) {
            let traffic = try volume.traffic()
            operations += traffic.operations / count
            readBytes += traffic.readBytes / count
            writtenBytes += traffic.writtenBytes / count
            try server.retry(during: "a request for its metrics", seconds: 120, pauseMicroseconds: 100_000) {
                let counters = try server.counters(at: address)
                guard let taken = counters[snapshotCounter] else {
                    throw BenchmarkError("mntr has no \(snapshotCounter)")
                }
                snapshots += taken / count
                mergeSteps += (counters["zk_store_merge_steps"] ?? 0) / count
            }
        }
    }
}
