import ArgumentParser
import Clustering
import ControlSocket
import CoreTypes
import ReplicaEngine
import ToolOutput

/// The state of a cluster, as one of its servers reports it.
struct ClusterView {
    private let answer: ControlMessage
    /// One row per server: ID, role, health and address.
    private let rows: [[String]]

    init(_ link: ServerLink) async throws {
        answer = try await link.ask(ControlMessage(("command", "cluster")))
        rows = answer.values("server").map { $0.split(separator: " ", maxSplits: 3).map(String.init) }.filter {
            $0.count == 4
        }
    }

    var leader: UInt64? { answer["leader"].flatMap { UInt64($0) } }
    var outage: String? { answer["outage"] }
    /// Why the reporting server is not ready, even if the rest of the cluster is.
    private var notReady: String? { answer["not_ready"] }
    var awaited: String? { answer["waiting"] }
    private var version: UInt64 { answer["version"].flatMap { UInt64($0) } ?? 0 }

    private var brokenLinks: [[UInt64]] {
        answer.values("broken_link").map { $0.split(separator: " ").compactMap { UInt64($0) } }.filter { $0.count == 2 }
    }

    private static let displacement = """
        this server dials no address of the server list, because its configuration has new ones; correct its server.N lines, \
        or in a clone, store the new addresses with cluster remove and cluster add
        """

    /// The problems that the table of servers does not show.
    private var hiddenProblems: [String] {
        brokenLinks.map {
            "servers \($0[0]) and \($0[1]) do not reach each other; check DNS and the network between them"
        }
            + answer.values("disk_full").map { "server \($0) has a full disk" }
            + answer.values("log_stalled").map { "the transaction log of server \($0) does not sync; check its disk" }
            + answer.values("displaced").map { _ in Self.displacement }
    }

    /// Why the cluster may accept no writes.
    var unavailability: String? {
        outage ?? (leader == nil ? notReady ?? "this server knows of no leader" : nil)
    }

    /// Everything that makes the cluster less redundant than it is meant to be.
    var problems: [String] {
        let servers = rows.filter { $0[1] != "guest" && $0[2] != "current" }.map { "server \($0[0]) is \($0[2])" }
        let own = conditions.filter { $0.severity == "critical" }.map { "\($0.cause); \($0.remedy)" }
        let others = [awaited.map { "waiting: \($0)" }, notReady].compactMap { $0 }.filter { !own.contains($0) }
        return servers + hiddenProblems + own + others
    }

    var scaling: PodScaling {
        let servers: [PodScaling.Server] = rows.compactMap { row in
            guard let id = Int(row[0]), let role = ServerState.Role(rawValue: row[1]) else { return nil }
            return PodScaling.Server(id: id, role: role, isCurrent: row[2] == "current")
        }
        return PodScaling(
            servers, own: Int(answer["own"] ?? "") ?? 0, hasStoredList: version > 0,
            isSettled: awaited == nil && notReady == nil && outage == nil)
    }

    /// The client counts of the servers that accept clients and report their number.
    var clientCounts: [(server: String, count: Int)] {
        rows.compactMap { row in
            guard answer["accepts.\(row[0])"] == "1", let count = UInt32(answer["clients.\(row[0])"] ?? "") else {
                return nil
            }
            return (row[0], Int(count))
        }
    }

    private func number(_ name: String) -> JSONValue {
        UInt64(answer[name] ?? "").map(JSONValue.number) ?? JSONValue.none
    }
    private func flag(_ name: String) -> JSONValue {
        UInt8(answer[name] ?? "").map { .flag($0 == 1) } ?? JSONValue.none
    }

    /// The reporting server's health conditions.
    private var conditions: [(name: String, severity: String, since: String, cause: String, remedy: String)] {
        zip(answer.values("condition"), zip(answer.values("cause"), answer.values("remedy"))).compactMap { head, text in
            let words = head.split(separator: " ").map(String.init)
            guard words.count >= 3 else { return nil }
            return (words[0], words[1], words[2], text.0, text.1)
        }
    }

    /// Returns the entries for the given IDs. An unlisted ID is probably a typo, so it is an error.
    func entries(_ numbers: [UInt64]) throws -> [ServerEntry] {
        let listed = rows.compactMap { try? ServerEntry(number: $0[0], value: $0[3], file: "", line: 1) }
        return try numbers.map { number in
            if let entry = listed.first(where: { $0.member.id.rawValue == number }) { return entry }
            printError("aviaryctl: there is no server \(number): the servers are \(listed.map(\.member.id).listed)")
            throw ExitCode(1)
        }
    }

    /// The reporting server's links, grouped by their encryption.
    private var linkLines: [String] {
        let kinds = [
            ("secret", "encrypted with the shared secret"), ("certificates", "encrypted with certificates"),
            ("none", "not encrypted"),
        ]
        return kinds.compactMap { kind, text in
            let ids = rows.map { $0[0] }.filter { answer["encryption.\($0)"] == kind }
            return ids.isEmpty ? nil : "links to \(ids.joined(separator: ", ")): \(text)"
        }
    }

    var text: String {
        var lines = ["server list version \(String(version, radix: 16)), reported by server \(answer["own"] ?? "?")"]
        let (facts, addressWidth) = (["release", "lag", "clients"], rows.reduce(7) { max($0, $1[3].count) } + 2)
        let table: [[String]] = rows.map { row in row + facts.map { answer["\($0).\(row[0])"] ?? "-" } }
        for var row in [["server", "role", "health", "address"] + facts] + table {
            if row[0] == answer["leader"], row[1] == "voter" { row[1] = "leader" }
            let cells: [String] = zip(row, [10, 10, 10, addressWidth, 9, 7]).map { cell, width in
                cell + String(repeating: " ", count: max(width - cell.count, 1))
            }
            lines.append(cells.joined() + row[6])
        }
        if let active = answer["command_version"] {
            let held = answer["upgrade_held"] == "1" ? ", held until aviaryctl cluster finalize" : ""
            let rollback = ["1": "possible", "0": "not possible"][answer["rollback_possible"] ?? ""] ?? "unknown"
            // A server of another release means another previous one.
            let isOwnRelease = answer["command_version_max"] == "\(ReplicaEngine.commandVersionMax)"
            lines.append(
                "command version \(active)\(held)"
                    + (isOwnRelease ? "; rollback to the previous release is \(rollback)" : ""))
        }
        lines += linkLines + answer.values("policy") + hiddenProblems
        lines += answer.values("may_stop").map { "server \($0) has permission to stop" }
        if leader == nil { lines.append("no leader") }
        if let outage {
            lines.append("unavailable: \(outage)")
        } else if let awaited {
            lines.append("waiting: \(awaited)")
        }
        if outage == nil, let notReady { lines.append("not ready: \(notReady)") }
        for condition in conditions {
            let text = "\(condition.cause); \(condition.remedy)"
            let detail = text == (outage ?? notReady) ? "" : ": \(text)"
            lines.append("condition \(condition.name), \(condition.severity) since \(condition.since)\(detail)")
        }
        return lines.map { shown($0.utf8) }.joined(separator: "\n")
    }

    var members: [(name: String, value: JSONValue)] {
        let servers: [JSONValue] = rows.map { row in
            .object([
                ("number", .number(UInt64(row[0]) ?? 0)), ("role", .text(row[1])), ("health", .text(row[2])),
                ("address", row[3] == "-" ? .none : .text(row[3])),
                ("release", answer["release.\(row[0])"].map(JSONValue.text) ?? JSONValue.none),
                ("lag_slots", number("lag.\(row[0])")), ("clients", number("clients.\(row[0])")),
                ("accepts_clients", flag("accepts.\(row[0])")),
                ("link_encryption", answer["encryption.\(row[0])"].map(JSONValue.text) ?? JSONValue.none),
                ("may_stop", .flag(answer.values("may_stop").contains(row[0]))),
            ])
        }
        let conditions: [JSONValue] = conditions.map { condition in
            .object([
                ("name", .text(condition.name)), ("severity", .text(condition.severity)),
                ("since", .text(condition.since)), ("cause", .text(condition.cause)),
                ("remedy", .text(condition.remedy)),
            ])
        }
        return [
            ("version", .number(version)), ("leader", leader.map { .number($0) } ?? JSONValue.none),
            ("waiting", awaited.map { .text($0) } ?? JSONValue.none), ("servers", .list(servers)),
            ("outage", outage.map { .text($0) } ?? JSONValue.none),
            ("not_ready", notReady.map { .text($0) } ?? JSONValue.none),
            ("policy", .list(answer.values("policy").map { .text($0) })), ("conditions", .list(conditions)),
            ("command_version", number("command_version")), ("rollback_possible", flag("rollback_possible")),
            ("upgrade_held", flag("upgrade_held")),
            ("broken_links", .list(brokenLinks.map { JSONValue.list($0.map(JSONValue.number)) })),
        ]
    }
}
