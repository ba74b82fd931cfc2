import ArgumentParser
import ControlSocket
import CoreTypes
import ToolOutput

struct SessionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "session", abstract: "List, show and expire the sessions of a cluster.",
        subcommands: [List.self, Show.self, Expire.self])

    private static let scope = """
        Any server knows all sessions of the cluster. Only a session's own server knows its client, users, watches and \
        requests; list all servers in --server to see those of every session.

        \(AdminTarget.discussion)
        """

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List all sessions.", discussion: scope)
        @OptionGroup var target: AdminTarget
        @Flag(help: "Print one JSON object per session.") var json = false

        func run() async throws {
            var (records, progress) = (SessionRecords(), ProgressReporter())
            let failure = try await target.withEach { send in
                var next: String? = "0"
                while let place = next {
                    let page = try await send(ControlMessage(("command", "sessions"), ("from", place)))
                    records.add(page)
                    progress.note("listing", UInt64(records.count), of: nil, "sessions")
                    next = page["next"]
                }
            }
            let columns = ["session", "server", "timeout_ms", "ephemerals", "watches", "requests", "client", "users"]
            if json {
                for record in records.sorted { print(jsonObject(SessionRecords.members(of: record))) }
            } else if failure == nil || records.count > 0 {
                let rows = records.sorted.map { record in columns.map { record[$0] ?? "-" } }
                printColumns([columns.map { $0.uppercased() }] + rows)
            }
            if let failure { throw failure }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print a session and its first 100 ephemeral znodes.",
            discussion: "The znodes are omitted if there are more than 10,000.\n\n\(scope)")
        @Argument(help: "The session ID, in decimal or with 0x.") var id: SessionNumber
        @OptionGroup var target: AdminTarget
        @Flag(help: "Print one JSON object.") var json = false

        func run() async throws {
            var records = SessionRecords()
            let failure = try await target.withEach { records.add(try await $0(id.request("session"))) }
            guard let record = records.sorted.first else { throw failure ?? id.reportMissing() }
            if json {
                let paths = JSONValue.list(record.values("ephemeral").map(JSONValue.text))
                print(jsonObject(SessionRecords.members(of: record) + [("ephemeral_paths", paths)]))
            } else {
                printColumns(record.fields.map { [$0.name, $0.value] })
            }
            if let failure { throw failure }
        }
    }

    struct Expire: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Expire a session, which deletes its ephemeral znodes and disconnects its client.",
            discussion: """
                Any server can expire any session. The client gets no warning, so it may still act on a lock that \
                another client now holds. It can open a new session.

                \(AdminTarget.discussion)
                """)
        @Argument(help: "The session ID, in decimal or with 0x.") var id: SessionNumber
        @OptionGroup var target: AdminTarget
        @Flag(help: "Print one JSON object.") var json = false

        func run() async throws {
            try await target.withOne { send in
                let (request, name) = (id.request("expire-session"), hexadecimal(id.rawValue))
                guard try await send(request)["session"] != nil else { throw id.reportMissing() }
                let deadline = ContinuousClock.now + .seconds(target.server.timeout)
                repeat {
                    guard ContinuousClock.now < deadline else {
                        printError(
                            """
                            aviaryctl: session \(name) did not expire within --timeout, but may still do so; check that \
                            the cluster has a quorum, and repeat the command
                            """)
                        throw ExitCode.unavailable
                    }
                    try await Task.sleep(for: .milliseconds(100))
                } while try await send(request)["session"] != nil
                print(
                    json ? jsonObject([("session", .text(name)), ("expired", .flag(true))]) : "session \(name) expired")
            }
        }
    }
}

extension SessionNumber {
    func request(_ command: String) -> ControlMessage { ControlMessage(("command", command), ("id", "\(rawValue)")) }

    func reportMissing() -> ExitCode {
        ExitCode(66).printing("session \(hexadecimal(rawValue)) does not exist; see aviaryctl session list")
    }
}

/// The sessions that several servers have reported. The record from a session's own server takes precedence.
private struct SessionRecords {
    private var records: [UInt64: ControlMessage] = [:]

    var count: Int { records.count }
    var sorted: [ControlMessage] { records.sorted { $0.key < $1.key }.map(\.value) }

    mutating func add(_ response: ControlMessage) {
        var rest = response.fields[...]
        while let start = rest.lastIndex(where: { $0.name == "session" }) {
            let record = ControlMessage(rest[start...].map { ($0.name, $0.value) })
            if let id = SessionNumber(argument: rest[start].value)?.rawValue, records[id]?["client"] == nil {
                records[id] = record
            }
            rest = rest[..<start]
        }
    }

    static func members(of record: ControlMessage) -> [(name: String, value: JSONValue)] {
        record.fields.filter { $0.name != "ephemeral" }.map {
            ($0.name, UInt64($0.value).map(JSONValue.number) ?? .text($0.value))
        }
    }
}
