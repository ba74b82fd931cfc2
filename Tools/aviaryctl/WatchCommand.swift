import ArgumentParser
import AviaryClient
import CoreTypes
import ZooKeeperWire

struct WatchCommand: AsyncParsableCommand {
    enum Start: ExpressibleByArgument {
        case position(ChangePosition)
        case zxid(Int64)

        init?(argument: String) {
            let zxid = SessionNumber(argument: argument).map { Start.zxid(Int64(clamping: $0.rawValue)) }
            guard let start = zxid ?? ChangePosition(argument).map(Start.position) else { return nil }
            self = start
        }
    }

    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Print changes in a subtree of a running server until interrupted.",
        discussion: """
            With --from, prints the change feed: every transaction after that point, with its values. To resume, \
            pass the position of the last complete line of --json. Unlike a zxid, a position is refused after the \
            servers were wiped. The servers need aviary.feedRetentionMinutes.
            """)
    @Argument(help: "The root of the subtree.") var path = "/"
    @OptionGroup var server: ServerOptions
    @Option(
        help: ArgumentHelp(
            "Print the transactions after this position, or this zxid in decimal or with 0x.", valueName: "position"))
    var from: Start?
    @Flag(help: "Print one JSON object per line.") var json = false

    func run() async throws {
        try await server.run { client in
            switch from {
            case .position(let position): return try await follow(client.changes(under: path, after: position))
            case .zxid(let zxid): return try await follow(client.changes(under: path, after: zxid))
            case nil: break
            }
            var lines = LineBuffer()
            for try await event in try await client.watch(path, .subtree) {
                _ = lines.add(
                    json
                        ? jsonObject([
                            ("change", .text("\(event.kind)")), ("path", .text(event.path)),
                            ("zxid", .signed(event.zxid)),
                        ]) : "\(event.kind)  \(shown(event.path.utf8))")
                lines.flush()
                if !lines.isOpen { return }
            }
        }
    }

    private func follow(_ feed: ChangeFeed) async throws {
        var lines = LineBuffer()
        var transactions = feed.reportingProgress(every: .seconds(10)).makeAsyncIterator()
        while lines.isOpen, let first = try await transactions.next() {
            add(first, to: &lines)
            while let transaction = try transactions.nextFetched() { add(transaction, to: &lines) }
            lines.flush()
        }
    }

    private func add(_ transaction: CommittedTransaction, to lines: inout LineBuffer) {
        if json {
            let time: JSONValue = transaction.milliseconds.map { .signed($0) } ?? .none
            let changes = JSONValue.list(transaction.changes.map(object))
            _ = lines.add(
                jsonObject([
                    ("zxid", .signed(transaction.zxid)), ("position", .text(transaction.position.description)),
                    ("time_ms", time), ("changes", changes),
                ]))
            return
        }
        let zxid = hexadecimal(UInt64(bitPattern: transaction.zxid))
        for change in transaction.changes {
            let data = change.data.map { "  \(shown($0))" } ?? ""
            _ = lines.add("\(zxid)  \(name(change.kind))  \(shown(change.path.utf8))\(data)")
        }
    }

    /// Interpolating the case would use reflection, which is slow.
    private func name(_ kind: ZnodeChange.Kind) -> String {
        switch kind {
        case .created: "created"
        case .deleted: "deleted"
        case .dataChanged: "dataChanged"
        case .accessChanged: "accessChanged"
        }
    }

    private func object(_ change: ZnodeChange) -> JSONValue {
        var members: [(name: String, value: JSONValue)] = [
            ("change", .text(name(change.kind))), ("path", .text(change.path)),
        ]
        if change.kind == .created || change.kind == .dataChanged {
            members.append(ZnodeRecord.member(data: change.data))
        }
        if let stat = change.stat {
            members += [("version", .signed(Int64(stat.version))), ("aversion", .signed(Int64(stat.aclVersion)))]
            if stat.ephemeralOwner != 0 {
                members.append(("session", .text(hexadecimal(UInt64(bitPattern: stat.ephemeralOwner)))))
            }
        }
        if let access = change.access { members.append(ZnodeRecord.member(acl: ACL(access).entries)) }
        return .object(members)
    }
}
