import Aviary
import FoundationEssentials
import Glibc

/// Three versions of one application. It executes a command for each line of JSON on standard input, and prints the result.
/// `test_collections.py` has the model.
///
/// Version 2 adds optional members and a state. Version 3 changes a unit, the key of an index, and the primary key.
struct Deploys: Sendable {
    private struct Job<State: Codable & OrderedKey, Size: Codable & Sendable>: Codable {
        var id: Int
        var name: String
        var tag: Int?
        var state: State
        var size: Size

        static var byName: RecordIndex<Job, String> { RecordIndex("name", unique: true, key: \.name) }
        static var byTag: RecordIndex<Job, Int> { RecordIndex("tag", unique: true, key: \.tag) }
    }

    private enum OldState: String, Codable, OrderedKey { case queued, done }
    private struct OldSize: Codable { var cpu: Int }
    private struct Sized: Codable { var size: OldSize }
    private typealias Old = Job<OldState, OldSize>
    private typealias New = Job<String, [String: Int]>

    private struct Command: Decodable {
        var version: Int
        var call: String
    }

    private struct Argument<Value: Decodable>: Decodable { var value: Value }

    private struct Application<State: Codable & OrderedKey, Size: Codable & Sendable, Key: OrderedKey & Decodable> {
        typealias Record = Job<State, Size>

        let jobs: RecordCollection<Record, Key>
        let byState: RecordIndex<Record, String>

        init(_ jobs: RecordCollection<Record, Key>, _ byState: RecordIndex<Record, String>) {
            self.jobs = jobs.indexed(by: byState).indexed(by: Record.byTag).skippingUnreadable { _, error in
                precondition(error is DecodingError, "\(error)")
            }
            self.byState = byState
        }

        func run(_ command: Command, _ line: Data, in store: any TransactionalStore) async throws -> any Encodable
            & Sendable
        {
            func argument<Value: Decodable>() throws -> Value {
                try JSONDecoder().decode(Argument<Value>.self, from: line).value
            }
            switch command.call {
            case "insert": try await jobs.insert(contentsOf: argument() as [Record], into: store)
            case "put": try await store.write { try await jobs.put(argument(), in: $0) }
            case "delete": return try await store.write { try await jobs.delete(argument(), in: $0) }
            case "deleteRecord": return try await store.write { try await jobs.deleteRecord(at: argument(), in: $0) }
            case "all": return try await store.read { try await jobs.records(in: $0) }
            case "byTag": return try await store.write { try await jobs.records(by: Record.byTag, in: $0).map(\.id) }
            case "byState": return try await store.read { try await jobs.records(by: byState, in: $0).map(\.id) }
            case "verify": return try await jobs.verify(in: store).problems.map(\.message)
            case "migrate": return try await jobs.migrate(in: store)?.problems.map(\.path)
            case "migrateAndDie": startMigration(dyingAfter: try argument(), in: store)
            default: fatalError("there is no call \(command.call)")
            }
            return true
        }

        /// Kills the process after the first batch of a stage.
        private func startMigration(dyingAfter last: String, in store: any TransactionalStore) {
            Task {
                do {
                    try await jobs.migrate(in: store) { stage, _ in
                        if stage == last { kill(getpid(), SIGKILL) }
                    }
                } catch {
                    fatalError("\(error)")
                }
                fatalError("the migration had no stage \(last)")
            }
        }
    }

    private static let first = Application(
        RecordCollection("/jobs", key: \Old.id), RecordIndex("state", key: \.state.rawValue))
    private static let second = Application(RecordCollection("/jobs", key: \New.id), RecordIndex("state", key: \.state))
    private static let third = Application(
        RecordCollection("/jobs", key: \New.name).indexed(by: New.byName)
            .migration(to: 2) { (old: Sized) in Sized(size: OldSize(cpu: old.size.cpu * 1_000)) }
            .migration(to: 3, keyFrom: "name"),
        RecordIndex("state") { (job: New) in job.state.uppercased() }.version(2))

    let store: any TransactionalStore

    /// Waiting for input on the main thread leaves the other threads to a migration.
    @MainActor
    func run() async throws {
        while let line = readLine().map({ Data($0.utf8) }) {
            let command = try JSONDecoder().decode(Command.self, from: line)
            var result: any Encodable
            do {
                switch command.version {
                case 1: result = try await Self.first.run(command, line, in: store)
                case 2: result = try await Self.second.run(command, line, in: store)
                default: result = try await Self.third.run(command, line, in: store)
                }
            } catch let error as AviaryError {
                result = error.description
            }
            print(String(decoding: try JSONEncoder().encode(result), as: UTF8.self))
            fflush(nil)
        }
    }
}
