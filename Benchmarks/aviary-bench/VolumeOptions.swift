import ArgumentParser
import BenchmarkSupport

extension VolumeModel.FileSystem: ExpressibleByArgument {}

/// The limits of the volume model.
struct VolumeOptions: ParsableArguments {
    private static let usual = VolumeModel()

    @Option(help: "Operations per second of each volume. (default: \(usual.operationsPerSecond))")
    var volumeIops: Int?
    @Option(help: "Bandwidth of each volume. (default: \(usual.mebibytesPerSecond))")
    var volumeMebibytesPerSecond: Int?
    @Option(help: "Latency of each operation. (default: \(usual.latencyMicroseconds))")
    var volumeLatencyMicroseconds: Int?
    @Option(
        help:
            "Size of each volume, which must fit in memory. (default: \(usual.gibibytes), divided by the number of volumes)"
    )
    var volumeGibibytes: Int?
    @Option(help: "File system of each volume. (default: \(usual.fileSystem.rawValue))")
    var volumeFileSystem: VolumeModel.FileSystem?

    var isAnyGiven: Bool {
        let numbers = [volumeIops, volumeMebibytesPerSecond, volumeLatencyMicroseconds, volumeGibibytes]
        return volumeFileSystem != nil || numbers.contains { $0 != nil }
    }

    func validate() throws {
        let model = model(replicaCount: 1)
        try check(model.operationsPerSecond, in: 100...1_000_000, "--volume-iops")
        try check(model.mebibytesPerSecond, in: 1...100_000, "--volume-mebibytes-per-second")
        try check(model.latencyMicroseconds, in: 0...500_000, "--volume-latency-microseconds")
        try check(model.gibibytes, in: 1...1024, "--volume-gibibytes")
    }

    /// Returns the volume of each of the replicas that run at the same time.
    func model(replicaCount: Int) -> VolumeModel {
        var model = Self.usual
        model.operationsPerSecond = volumeIops ?? model.operationsPerSecond
        model.mebibytesPerSecond = volumeMebibytesPerSecond ?? model.mebibytesPerSecond
        model.latencyMicroseconds = volumeLatencyMicroseconds ?? model.latencyMicroseconds
        model.gibibytes = volumeGibibytes ?? max(1, model.gibibytes / max(1, replicaCount))
        model.fileSystem = volumeFileSystem ?? model.fileSystem
        return model
    }
}
