import ArgumentParser
import ControlSocket
import CoreTypes

struct TopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top", abstract: "Print the busiest sessions, users, addresses and paths of running servers.",
        discussion: """
            Each server reports its own clients, for the last 10 to 20 seconds. Bytes include requests and responses, \
            and time is the sum of the response times. A busy server estimates the totals from a sample.

            \(AdminTarget.discussion)

            Example:
              aviaryctl top /var/lib/aviary --by bytes
            """)

    enum Measure: String, CaseIterable, ExpressibleByArgument {
        case requests, bytes, time
    }

    @OptionGroup var target: AdminTarget
    @Option(help: "The column to sort by.") var by = Measure.time
    @Option(help: "The number of rows in each table, at most 50.") var limit = 10
    @Flag(help: "Print one JSON object per server.") var json = false

    private static let subjects = [
        ("session", "sessions"), ("user", "users"), ("address", "addresses"), ("path", "paths"),
    ]

    private struct Row {
        var name: String
        var requestCount: UInt64
        var byteCount: UInt64
        var milliseconds: Double

        init?(_ text: String) {
            let words = text.utf8.split(separator: UInt8(ascii: " "), maxSplits: 3).map {
                String(decoding: $0, as: UTF8.self)
            }
            let numbers = words.prefix(3).compactMap { UInt64($0) }
            guard words.count == 4, numbers.count == 3 else { return nil }
            (name, requestCount, byteCount) = (words[3], numbers[0], numbers[1])
            milliseconds = Double(numbers[2] / 1_000) / 1_000
        }

        var json: JSONValue {
            .object([
                ("name", .text(name)), ("requests", .number(requestCount)), ("bytes", .number(byteCount)),
                ("time_ms", .real(milliseconds)),
            ])
        }

        var cells: [String] { ["\(requestCount)", "\(byteCount)", "\((milliseconds * 10).rounded() / 10)", name] }
    }

    func validate() throws {
        guard (1...50).contains(limit) else { throw ValidationError("--limit must be from 1 to 50") }
    }

    func run() async throws {
        let request = ControlMessage(("command", "top"), ("by", by.rawValue), ("count", "\(limit)"))
        if let failure = try await target.withEach({ show(try await $0(request)) }) { throw failure }
    }

    private func show(_ response: ControlMessage) {
        let (server, window) = (UInt64(response["server"] ?? "") ?? 0, UInt64(response["milliseconds"] ?? "") ?? 0)
        var members: [(name: String, value: JSONValue)] = [("server", .number(server)), ("window_ms", .number(window))]
        if !json { print("server \(server), last \(Double(window / 100) / 10) s\n") }
        for (subject, plural) in Self.subjects {
            let rows = response.values(subject).compactMap(Row.init)
            members.append((plural, .list(rows.map(\.json))))
            guard !json, !rows.isEmpty else { continue }
            printColumns([["REQUESTS", "BYTES", "TIME_MS", subject.uppercased()]] + rows.map(\.cells))
            print("")
        }
        if json { print(jsonObject(members)) }
    }
}
