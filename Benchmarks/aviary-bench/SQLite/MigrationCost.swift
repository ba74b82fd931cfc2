import Aviary
import BenchmarkSupport
import CoreTypes
import ToolOutput

/// Measures a migration that rewrites every account, while one task updates random accounts.
struct MigrationCost {
    private struct Balance: Codable { var balance: Int }

    private struct Writes {
        var increments = 0
        var longestNanoseconds: UInt64 = 0
        var peakByteCount: UInt64 = 0
    }

    private static let accounts = AviaryAccounts.accounts.migration(to: 2) { (old: Balance) in
        Balance(balance: old.balance * 100)
    }

    let store: MetadataStore
    /// Later IDs have gaps, which the inserts into SQLite have used.
    let loadedCount: Int

    func measure(_ findings: inout Findings) async throws {
        let count = try await store.read { try await AviaryAccounts.accounts.count(in: $0) }
        ProgressReporter.step("migrating \(count) records")
        let byteCount = ProcessUsage.own.anonymousBytes
        let start = monotonicNanoseconds()
        let writer = Task {
            try await awaitCommit()
            return (start: monotonicNanoseconds(), writes: try await update())
        }
        defer { writer.cancel() }
        try await Self.accounts.migrate(in: store)
        let rate = perSecond(count, since: start)
        writer.cancel()
        let (writeStart, writes) = try await writer.value
        findings.add("migration", "Aviary", "rate", .perSecond, [rate])
        findings.add("migration", "Aviary", "heap before", .bytes, [Double(byteCount)])
        findings.add("migration", "Aviary", "peak heap", .bytes, [Double(writes.peakByteCount)])
        findings.add(
            "updates meanwhile", "Aviary", "rate", .perSecond, [perSecond(writes.increments, since: writeStart)])
        findings.add("updates meanwhile", "Aviary", "longest", .nanoseconds, [Double(writes.longestNanoseconds)])
        try await check(count: count, increments: writes.increments, &findings)
    }

    /// The new version can write only after the migration has checked all records. Cancellation means that it has ended.
    private func awaitCommit() async throws {
        while !Task.isCancelled {
            do {
                return try await store.write { transaction in
                    guard let account = try await Self.accounts.find(0, in: transaction) else { return }
                    try await Self.accounts.put(account, in: transaction)
                }
            } catch let error as AviaryError where error.code == .notReady {
                try? await Task.sleep(for: .milliseconds(10))
            } catch is CancellationError {}
        }
    }

    /// Increments balances until its task is cancelled.
    private func update() async throws -> Writes {
        var writes = Writes()
        var generator = SplitMix64(seed: 1)
        repeat {
            let id = Int.random(in: 0..<loadedCount, using: &generator)
            let start = monotonicNanoseconds()
            // Cancellation must not leave the outcome of a write unknown.
            try await Task {
                try await store.write { transaction in
                    guard var account = try await Self.accounts.find(id, in: transaction) else {
                        throw BenchmarkError("the migration has lost account \(id)")
                    }
                    account.balance += 1
                    try await Self.accounts.put(account, in: transaction)
                }
            }.value
            writes.longestNanoseconds = max(writes.longestNanoseconds, monotonicNanoseconds() - start)
            if writes.increments.isMultiple(of: 16) {
                writes.peakByteCount = max(writes.peakByteCount, ProcessUsage.own.anonymousBytes)
            }
            writes.increments += 1
        } while !Task.isCancelled
        return writes
    }

    private func check(count: Int, increments: Int, _ findings: inout Findings) async throws {
        ProgressReporter.step("verifying \(count) records")
        let start = monotonicNanoseconds()
        let report = try await Self.accounts.verify(in: store)
        findings.add("verification", "Aviary", "rate", .perSecond, [perSecond(count, since: start)])
        let surplus = try await Self.accounts.scan(in: store).reduce(0) {
            $0 + $1.record.balance - Account($1.record.id).balance * 100
        }
        guard report.recordCount == count, report.problemCount == 0, surplus == increments else {
            throw BenchmarkError("the migrated records are wrong: \(surplus) of \(increments) increments, \(report)")
        }
    }
}
