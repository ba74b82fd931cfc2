internal import Clustering
internal import CoreMetrics
internal import CoreTypes
internal import Logging
internal import ReplicaEngine

/// Reports a store's status to its logger and metrics, about once per second.
///
/// Thread: the driver.
final class StoreReporter {
    private let logger: Logger
    private let metrics: (any MetricsFactory)?
    private let directory: String
    private var gauges: [String: Gauge] = [:]
    private var tick = Tick(rawValue: 0)
    private var stopReason: String?

    private static let periodMilliseconds: UInt64 = 1_000

    /// Returns nil if the options specify neither a logger nor metrics.
    init?(_ options: StoreOptions, directory: String) {
        guard options.logger != nil || options.metrics != nil else { return nil }
        logger = options.logger ?? Logger(label: "aviary", factory: { _ in SwiftLogNoOpLogHandler() })
        metrics = options.metrics
        self.directory = directory
    }

    func opened(_ status: EngineStatus) {
        for notice in status.recoveryNotices { logger.warning("\(directory): \(notice)") }
        let milliseconds = status.replay.openNanoseconds / 1_000_000
        logger.info(
            """
            store opened directory=\(directory) znodes=\(status.znodeCount) log_mode=\(status.logMode) \
            milliseconds=\(milliseconds)
            """)
    }

    func report(_ engine: ReplicaEngine, watchCount: Int, now: Tick) {
        guard now >= tick else { return }
        tick = now.adding(milliseconds: Self.periodMilliseconds)
        logger.log(engine.takeNotices(), common: ["directory": .string(directory)])
        let status = engine.status
        if status.stopReason != stopReason {
            stopReason = status.stopReason
            if let stopReason { logger.critical("store stopped directory=\(directory): \(stopReason)") }
        }
        guard metrics != nil else { return }
        record("znode_count", "\(status.znodeCount)")
        record("watch_count", "\(watchCount)")
        let health = engine.checkHealth()
        for metric in status.metrics + health.metrics + engine.diskMetrics() { record(metric.name, metric.value) }
        for kind in HealthCondition.Kind.allCases { record("health_condition", health[kind] == nil ? "0" : "1", kind) }
    }

    /// Records a gauge. Non-numeric values are skipped.
    private func record(_ name: String, _ text: String, _ kind: HealthCondition.Kind? = nil) {
        guard let metrics, let value = Double(text) else { return }
        let key = name + (kind?.rawValue ?? "")
        if let gauge = gauges[key] { return gauge.record(value) }
        var dimensions = [("directory", directory)]
        if let kind { dimensions += [("condition", kind.rawValue), ("severity", kind.severity.rawValue)] }
        let gauge = Gauge(label: "aviary_" + name, dimensions: dimensions, factory: metrics)
        gauges[key] = gauge
        gauge.record(value)
    }

    func closed() { logger.info("store closed directory=\(directory)") }
}
