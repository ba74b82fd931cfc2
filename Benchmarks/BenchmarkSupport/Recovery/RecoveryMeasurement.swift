package import CoreTypes
import Glibc
import ToolOutput

/// Loads many znodes into a server, kills it during writes, and measures its recovery time and memory use.
///
/// It also verifies that acknowledged writes survive. It records the highest acknowledged version of each key during
/// the load, and checks the version of every key after each restart.
package final class RecoveryMeasurement {
    package private(set) var findings = Findings()
    package private(set) var firstReadSeconds: [Double] = []
    /// The resident memory after the load, after each restart, and after each idle period.
    package private(set) var residentByteCounts: [UInt64] = []
    package private(set) var table = TextTable([
        "round", "first read", "acknowledged sets", "rate", "RSS before kill", "after restart", "after verifying",
        "idle",
    ])
    private var loadMembers: [(String, JSONValue)] = []
    private var rounds: [JSONValue] = []
    private let server: MeasuredServer
    private let keySpace: KeySpace
    private let valueByteCount: Int
    private let versions: UnsafeMutablePointer<Int32>

    package var json: JSONValue { .object(loadMembers + [("rounds", .list(rounds))]) }

    package init(_ recipe: ServerRecipe, directory: String, znodeCount: Int, valueByteCount: Int) throws {
        self.valueByteCount = valueByteCount
        keySpace = try KeySpace(keyCount: znodeCount)
        server = try MeasuredServer(recipe, directory: "\(directory)/\(recipe.name)")
        versions = .allocate(capacity: znodeCount)
        versions.initialize(repeating: 0, count: znodeCount)
    }

    deinit {
        server.stop()
        versions.deallocate()
    }

    /// Creates the znodes, and returns a line with the results.
    package func load() throws -> String {
        ProgressReporter.step("\(server.name): loading \(keySpace.keyCount) znodes")
        let startedAt = monotonicNanoseconds()
        try TreePreparation.fill(keySpace, on: server, valueByteCount: valueByteCount)
        let rate = perSecond(keySpace.keyCount, since: startedAt)
        _ = server.waitUntilIdle(seconds: 60)
        let usage = server.usage()
        residentByteCounts.append(usage.residentBytes)
        loadMembers = [("name", .text(server.name)), ("loadRate", .rounded(rate)), ("afterLoad", usage.memoryJSON)]
        return "\(server.name): loaded at \(Format.rate(rate)); memory after the load: \(usage.memoryText)"
    }

    /// Runs one round: writes for `nanoseconds`, kills the server, restarts it, reads one znode, and verifies all znodes.
    package func round(_ number: Int, nanoseconds: UInt64) throws {
        var plan = try Workload(.set, 16, 32).plan(addresses: server.addresses, keySpace: keySpace)
        plan.valueByteCount = valueByteCount
        plan.durationNanoseconds = nanoseconds + 60_000_000_000
        plan.toleratesDisconnection = true
        plan.seed = UInt64(number)
        let run = try LoadRun(plan, versions: versions)
        usleep(UInt32(clamping: nanoseconds / 1000))
        let beforeKill = server.usage()
        server.kill()
        let result = try run.finish()
        let firstRead = try timed {
            try server.launch()
            try Self.readOnce(keySpace.path(keySpace.keyCount / 2), from: server)
        }
        let restarted = server.usage()
        let verifiedCount = try verify()
        let verified = server.usage()
        usleep(4_000_000)
        let idle = server.usage()

        let (subject, time) = ("\(keySpace.keyCount) znodes", Format.time(Double(firstRead)))
        ProgressReporter.step("\(server.name): restarted, first read after \(time)")
        firstReadSeconds.append(Double(firstRead) / 1e9)
        residentByteCounts += [restarted.residentBytes, idle.residentBytes]
        findings.add(subject, server.name, "first read", .nanoseconds, [Double(firstRead)])
        findings.add(subject, server.name, "memory", .bytes, [Double(restarted.residentBytes)])
        let memory = [beforeKill, restarted, verified, idle].map(\.memoryText)
        table.add(["\(number)", time, "\(result.completedCount)", Format.rate(result.rate)] + memory)
        rounds.append(
            .object([
                ("firstReadNanoseconds", .integer(firstRead)), ("acknowledgedSets", .integer(result.completedCount)),
                ("rateBeforeKill", .rounded(result.rate)), ("verified", .integer(verifiedCount)),
                ("beforeKill", beforeKill.memoryJSON), ("afterRestart", restarted.memoryJSON),
                ("afterReading", verified.memoryJSON), ("idle", idle.memoryJSON),
                ("counters", .rounded(server.counters())),
            ]))
    }

    /// Retries until it can open a session and get one znode.
    static func readOnce(_ path: String, from server: MeasuredServer) throws {
        var patience = 50
        try server.retry(during: "recovery", seconds: 600, pauseMicroseconds: 500) {
            do {
                let client = try SimpleClient(server.addresses[0], replyMilliseconds: patience)
                let (code, _) = try client.request(.get, path: path)
                guard code == 0 else { throw LostData("the first get after the restart failed with error \(code)") }
                try client.close()
            } catch let error as BenchmarkError where !error.description.hasPrefix("connect") {
                // Extend the timeout only if a reply was missing. A refused connection fails immediately.
                patience = min(patience * 2, 2000)
                throw error
            }
        }
    }

    /// Checks that the version of every znode is at least the acknowledged one.
    private func verify() throws -> UInt64 {
        let found = UnsafeMutablePointer<Int32>.allocate(capacity: keySpace.keyCount)
        found.initialize(repeating: -1, count: keySpace.keyCount)
        defer { found.deallocate() }
        var plan = LoadPlan(addresses: server.addresses, keySpace: keySpace, choice: .pass(.exists))
        plan.connectionCount = TreePreparation.shape.connections
        plan.outstandingCount = TreePreparation.shape.outstanding
        plan.valueByteCount = valueByteCount
        let result: LoadResult
        do {
            result = try LoadRun(plan, versions: found).finish()
        } catch let error as BenchmarkError where error.description.contains("error \(ErrorNumber.noNode)") {
            throw LostData(error.description)
        }
        for key in 0..<keySpace.keyCount where found[key] < versions[key] {
            throw LostData(
                """
                \(keySpace.path(key)) has version \(found[key]) after the restart, but \(versions[key]) was \
                acknowledged
                """
            )
        }
        return result.completedCount
    }
}

/// The error thrown when a server has lost an acknowledged write.
package struct LostData: Error, CustomStringConvertible, Sendable {
    package var description: String

    init(_ what: String) { description = "acknowledged data was lost: \(what)" }
}

extension ProcessUsage {
    fileprivate var memoryText: String {
        let sizes = [residentBytes, anonymousBytes, fileBytes].map { Format.decimal(Double($0) / 1_048_576, 0) }
        return "\(sizes[0]) MiB (anon \(sizes[1]), file \(sizes[2]))"
    }

    fileprivate var memoryJSON: JSONValue {
        .object([
            ("VmRSS", .integer(residentBytes)), ("RssAnon", .integer(anonymousBytes)), ("RssFile", .integer(fileBytes)),
        ])
    }
}
