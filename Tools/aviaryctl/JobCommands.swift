import ArgumentParser
import ControlSocket
import CoreTypes
import ReplicaEngine
import ToolOutput

/// Asks a running server to compact its store.
struct CompactCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compact",
        abstract: "Return the free space in a running server's store to the file system.",
        discussion: """
            The server merges all runs of its store while it keeps serving. It does the same by itself when the runs waste \
            more space than the disk can spare. Interrupting this command does not stop the compaction; see "aviaryctl jobs".

            \(ServerTarget.discussion)

            Example:
              aviaryctl compact /var/lib/aviary
            """)
    @OptionGroup var target: ServerTarget
    @Flag(help: "Print one JSON object: before_bytes, after_bytes.") var json = false

    func run() async throws {
        let answer = try await runJob(.compaction, command: "compact", on: target.connect())
        let (before, after) = (
            answer["before"].flatMap { UInt64($0) } ?? 0, answer["after"].flatMap { UInt64($0) } ?? 0
        )
        guard json else { return print("compacted the store from \(before) to \(after) bytes") }
        print(jsonObject([("before_bytes", .number(before)), ("after_bytes", .number(after))]))
    }
}

struct ScrubCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scrub",
        abstract: "Verify the files of a running server now.",
        discussion: """
            The server reads its store, transaction log and snapshots at 16 MiB per second, and handles corruption as \
            after its daily scrub. The exit status is 65 if a file is corrupt. Interrupting this command does not stop \
            the scrub; see "aviaryctl jobs".

            \(ServerTarget.discussion)

            Example:
              aviaryctl scrub /var/lib/aviary
            """)
    @OptionGroup var target: ServerTarget
    @Flag(help: "Print one JSON object: findings.") var json = false

    func run() async throws {
        let findings = try await runJob(.scrub, command: "scrub", on: target.connect()).values("finding")
        if json {
            print(jsonObject([("findings", .list(findings.map { .text($0) }))]))
        } else {
            print(findings.isEmpty ? "no corruption found" : findings.joined(separator: "\n"))
        }
        if !findings.isEmpty { throw ExitCode(65) }
    }
}

struct JobsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "jobs",
        abstract: "Show the progress and the last error of a running server's background jobs, or cancel one.",
        discussion: """
            Cancelling loses no data. If the job is still due, it starts again after a pause.

            \(ServerTarget.discussion)

            Example:
              aviaryctl jobs /var/lib/aviary --cancel compaction
            """)
    @OptionGroup var target: ServerTarget
    @Option(help: ArgumentHelp("Cancel this job.", valueName: "job")) var cancel: Job?
    @Flag(help: "Print one JSON object with a member for each job: running, percent, last_error.") var json = false

    func run() async throws {
        let link = try await target.connect()
        if let cancel {
            _ = try await link.ask(ControlMessage(("command", "jobs"), ("cancel", cancel.rawValue)))
            return print(json ? "\(jsonObject([("cancelled", .text(cancel.rawValue))]))" : "cancelled the \(cancel)")
        }
        let answer = try await link.ask(ControlMessage(("command", "jobs")))
        var members: [(name: String, value: JSONValue)] = []
        for job in Job.allCases {
            let (percent, error) = (answer["\(job)-percent"].flatMap { UInt64($0) }, answer["\(job)-error"])
            let state = percent.map { "running, \($0)%" } ?? "idle"
            if !json { print("\(job): \(state)\(error.map { "; last error: \($0)" } ?? "")") }
            let fields: [(name: String, value: JSONValue)] = [
                ("running", .flag(percent != nil)), ("percent", percent.map(JSONValue.number) ?? JSONValue.none),
                ("last_error", error.map(JSONValue.text) ?? JSONValue.none),
            ]
            members.append((job.rawValue, .object(fields)))
        }
        if json { print(jsonObject(members)) }
    }
}

extension Job: ExpressibleByArgument {}

/// Sends the command that starts a job, and prints the job's progress until the server responds.
private func runJob(_ job: Job, command: String, on link: ServerLink) async throws -> ControlMessage {
    let progress = Task {
        for seconds in stride(from: 2, to: Int.max, by: 2) {
            try await Task.sleep(for: .seconds(2))
            let answer = try await link.send(ControlMessage(("command", "jobs")))
            printError("\(job): \(answer["\(job)-percent"].map { "\($0)%" } ?? "waiting") after \(seconds) s")
        }
    }
    defer { progress.cancel() }
    return try await link.ask(ControlMessage(("command", command)))
}
