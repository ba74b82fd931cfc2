import CoreTypes
import Gateway
import NIOCore
import ZnodeTree

/// Formats a `Listing` as ZooKeeper does, for a four-letter word or an HTTP command.
struct ListingFormat {
    private let listing: Listing
    private var entries: [(path: String, sessions: [SessionID])]

    /// - Parameter shown: whether to include each of the listing's entries.
    init(_ listing: Listing, shown: [Bool]) {
        let visible = zip(listing.entries, shown).filter(\.1).map(\.0)
        self.listing = listing
        entries = visible.map { (String(decoding: $0.path, as: UTF8.self), $0.sessions) }
        if listing.kind != .dump { entries.sort { $0.path < $1.path } }
    }

    func bytes(isJSON: Bool) -> ByteBuffer {
        guard isJSON else { return ByteBuffer(string: text) }
        return ByteBuffer(
            string: jsonObject(members + [("command", .text(listing.kind.rawValue)), ("error", .none)]) + "\n")
    }

    private var pathsBySession: [(key: SessionID, value: [String])] {
        var paths: [SessionID: [String]] = [:]
        for (path, sessions) in entries {
            for session in sessions { paths[session, default: []].append(path) }
        }
        return paths.sorted { $0.key < $1.key }
    }

    private var sessionsByTimeout: [(key: UInt32, value: [Session])] {
        Dictionary(grouping: listing.sessions, by: \.timeoutMilliseconds).sorted { $0.key < $1.key }
    }

    // MARK: JSON

    private var members: ZooKeeperServer.Members {
        switch listing.kind {
        case .stats: return listing.statistics.members + connectionLists(isLong: false)
        case .connections: return connectionLists(isLong: true)
        case .watches: return [("session_id_to_watched_paths", pathLists)]
        case .watchesByPath:
            return [("path_to_session_ids", .object(entries.map { ($0.path, Self.list($0.sessions)) }))]
        case .dump:
            let milliseconds = listing.now / 1_000_000
            let expiries = sessionsByTimeout.map { ("\(milliseconds + Int64($0.key))", Self.list($0.value.map(\.id))) }
            return [("expiry_time_to_session_ids", .object(expiries)), ("session_id_to_ephemeral_paths", pathLists)]
        }
    }

    private static func list(_ sessions: [SessionID]) -> JSONValue { .list(sessions.map { .number($0.rawValue) }) }

    private var pathLists: JSONValue {
        .object(pathsBySession.map { ("\($0.key.rawValue)", .list($0.value.map(JSONValue.text))) })
    }

    private func connectionLists(isLong: Bool) -> ZooKeeperServer.Members {
        let (now, wallClock) = (listing.now, listing.wallClock)
        return [("connections", false), ("secure_connections", true)].map { name, isEncrypted in
            let listed = listing.connections.filter { $0.isEncrypted == isEncrypted }
            return (name, .list(listed.map { .object($0.members(isLong: isLong, now: now, wallClock: wallClock)) }))
        }
    }

    // MARK: Text

    private var text: String {
        switch listing.kind {
        case .stats:
            let clients = listing.connections.map { " \($0.shortDescription)\n" }.joined()
            return "\(listing.statistics.heading)Clients:\n\(clients)\n\(listing.statistics.text)"
        case .connections:
            return listing.connections.map { $0.longDescription(now: listing.now, wallClock: listing.wallClock) + "\n" }
                .joined() + "\n"
        case .watches: return pathsBySession.map { Self.group(hexadecimal($0.key), $0.value) }.joined() + "\n"
        case .watchesByPath: return entries.map { Self.group($0.path, $0.sessions.map(hexadecimal)) }.joined() + "\n"
        case .dump: return dump
        }
    }

    private static func group(_ heading: String, _ lines: [String]) -> String {
        lines.reduce(into: "\(heading.printable())\n") { $0 += "\t\($1.printable())\n" }
    }

    /// Only the leader knows real expiry times, so this shows when each session would expire if its client went silent
    /// now.
    private var dump: String {
        let (groups, owners, connections) = (sessionsByTimeout, pathsBySession, listing.connections)
        var text = "SessionTracker dump:\nSession Sets (\(groups.count))/(\(listing.sessions.count)):\n"
        for (timeout, members) in groups {
            text += Self.group(
                "\(members.count) expire at \(date(inMilliseconds: Int(timeout))):", members.map { hexadecimal($0.id) })
        }
        text += "ephemeral nodes dump:\nSessions with Ephemerals (\(owners.count)):\n"
        for (owner, paths) in owners { text += Self.group("\(hexadecimal(owner)):", paths) }
        text += "Connections dump:\nConnections Sets (1)/(\(connections.count)):\n"
        text += Self.group(
            "\(connections.count) expire at \(date(inMilliseconds: listing.connectTimeoutMilliseconds)):",
            connections.map { "ip: /\($0.endpoint) sessionId: \(hexadecimal($0.session))" })
        return text
    }

    /// Formats the time `milliseconds` from now as Java's `Date.toString` does.
    private func date(inMilliseconds milliseconds: Int) -> String {
        let seconds = (Int(listing.wallClock) + milliseconds) / 1_000
        let (days, second) = (seconds / 86_400, seconds % 86_400)
        // The calculation uses years that start in March, so that the leap day comes last.
        let shifted = days + 719_468
        let (era, dayOfEra) = (shifted / 146_097, shifted % 146_097)
        let yearOfEra = (dayOfEra - dayOfEra / 1_460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let month = (5 * dayOfYear + 2) / 153
        let year = yearOfEra + era * 400 + (month < 10 ? 0 : 1)
        func digits(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
        let weekday = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"][days % 7]
        let names = ["Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Jan", "Feb"]
        let time = [second / 3_600, second / 60 % 60, second % 60].map(digits).joined(separator: ":")
        return "\(weekday) \(names[month]) \(digits(dayOfYear - (153 * month + 2) / 5 + 1)) \(time) UTC \(year)"
    }
}
