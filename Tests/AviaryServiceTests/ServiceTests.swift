import Aviary
import AviaryService
import CoreMetrics
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import Testing

/// Records the log lines and metrics that a store emits.
final class Records: MetricsFactory, Sendable {
    let lines = Mutex<[String]>([])
    let values = Mutex<[String: Double]>([:])

    struct Handler: LogHandler {
        let records: Records
        var metadata: Logger.Metadata = [:]
        var logLevel = Logger.Level.trace

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { records.lines.withLock { $0.append("\(event.level) \(event.message)") } }
    }

    final class Recorder: RecorderHandler, MeterHandler, Sendable {
        let records: Records
        let label: String

        init(_ records: Records, _ label: String) {
            self.records = records
            self.label = label
        }

        func record(_ value: Int64) { set(value) }
        func record(_ value: Double) { set(value) }
        func set(_ value: Int64) { set(Double(value)) }
        func set(_ value: Double) { records.values.withLock { $0[label] = value } }
        func increment(by amount: Double) {}
        func decrement(by amount: Double) {}
    }

    func makeRecorder(label: String, dimensions: [(String, String)], aggregate: Bool) -> any RecorderHandler {
        Recorder(self, label)
    }
    func makeMeter(label: String, dimensions: [(String, String)]) -> any MeterHandler { Recorder(self, label) }
    func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler {
        NOOPMetricsHandler.instance
    }
    func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler { NOOPMetricsHandler.instance }
    func destroyRecorder(_ handler: any RecorderHandler) {}
    func destroyMeter(_ handler: any MeterHandler) {}
    func destroyCounter(_ handler: any CounterHandler) {}
    func destroyTimer(_ handler: any TimerHandler) {}
}

@Suite("A store in a service")
struct ServiceTests {
    struct Worker: Service {
        let store: MetadataStore

        func run() async throws {
            try await store.put("/worker", "began")
            try? await gracefulShutdown()
            try await store.put("/worker", "ended")
        }
    }

    @Test("a service group closes its store last, and the store reports to the logger and metrics")
    func service() async throws {
        try await withScratchDirectory { directory in
            let records = Records()
            var options = StoreOptions()
            options.logger = Logger(label: "test") { _ in Records.Handler(records: records) }
            options.metrics = records
            let store = try await MetadataStore.open(directory, options: options)
            let group = ServiceGroup(
                services: [store, Worker(store: store)], logger: Logger(label: "none") { _ in SwiftLogNoOpLogHandler() }
            )
            let run = Task { try await group.run() }
            while try store.exists("/worker") == nil { await Task.yield() }
            while records.values.withLock({ $0["aviary_znode_count"] }) != 5 {
                await Task.yield()
            }
            #expect(records.values.withLock { $0.count > 20 && $0["aviary_commit_count"] != nil })
            #expect(try await store.status().conditions.isEmpty)
            #expect(records.values.withLock { $0["aviary_health_condition"] } == 0)
            await group.triggerGracefulShutdown()
            try await run.value
            await #expect(throws: AviaryError.self) { try await store.sync() }
            let lines = records.lines.withLock { $0 }
            #expect(lines.count == 2 && lines[0].hasPrefix("info store opened directory=\(directory) znodes=4 "))
            #expect(lines.last == "info store closed directory=\(directory)")
            let again = try await MetadataStore.open(directory)
            #expect(try again.get("/worker").text == "ended")
            try await again.close()
        }
    }
}
