import CoreTypes
import PosixIO
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Lists of sessions, ephemerals and watches, in ZooKeeper's formats.
extension ZooKeeperServer {
    /// Longer lists are refused: they would be unreadable, and building them would block all clients.
    static let listedCountMax = 100_000

    /// Whether monitoring lists and metrics may include a path. Their readers are not authenticated, so they see only
    /// the paths that an unauthenticated client could see, unless `aviary.showAllNames` is set.
    func shows(_ path: [UInt8]) -> Bool {
        if configuration.security.showsAllNames { return true }
        return configuration.allowsUnauthenticated
            && engine.read { (try? $0.isVisible(path.span.bytes, identities: RawSpan())) == true }
    }

    /// The watched paths of each session on this server; nil if there are too many.
    func watchedPaths() -> [(session: UInt64, paths: [String])]? {
        guard let byPath = watchingSessions() else { return nil }
        var paths: [UInt64: [String]] = [:]
        for (path, sessions) in byPath {
            for session in sessions { paths[session, default: []].append(path) }
        }
        return paths.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// The sessions on this server that watch each path; nil if there are too many.
    func watchingSessions() -> [(path: String, sessions: [UInt64])]? {
        guard engine.watches.count <= Self.listedCountMax else { return nil }
        return engine.watches.watched.filter { path, _ in shows(path) }.map { path, watchers in
            let sessions = watchers.compactMap { connection(of: $0)?.machine.session.rawValue }
            return (String(decoding: path, as: UTF8.self), sessions)
        }.sorted { $0.path < $1.path }
    }

    /// The open sessions and their ephemeral znodes; nil if there are too many.
    func openSessions() -> [(session: Session, ephemerals: [String])]? {
        let sessions: [(Session, [[UInt8]])]? = engine.read { tree in
            guard tree.sessionCount + tree.ephemeralCount <= Self.listedCountMax else { return nil }
            return tree.openSessions.filter { !$0.isHidden }.map { ($0, tree.ephemeralPaths(of: $0.id)) }
        }
        return sessions?.map { session, paths in
            (session, paths.filter(shows).map { String(decoding: $0, as: UTF8.self) })
        }
    }

    static let tooManyEntries =
        "too many entries to list (more than \(listedCountMax)); use wchs or mntr for the counts\n"

    // MARK: Words

    func watchesBySession() -> String {
        guard let lists = watchedPaths() else { return Self.tooManyEntries }
        return lists.map { "\(hexadecimal($0.session))\n" + $0.paths.map { "\t\($0)\n" }.joined() }.joined() + "\n"
    }

    func watchesByPath() -> String {
        guard let lists = watchingSessions() else { return Self.tooManyEntries }
        return lists.map { path, sessions in
            "\(path)\n" + sessions.map { "\t\(hexadecimal($0))\n" }.joined()
        }.joined() + "\n"
    }

    /// The response to `dump`. Only the leader knows real expiry times, so this shows when each session would expire if
    /// its client went silent now.
    func dump() -> String {
        guard let sessions = openSessions() else { return Self.tooManyEntries }
        let groups = Dictionary(grouping: sessions.map(\.session), by: \.timeoutMilliseconds).sorted { $0.key < $1.key }
        var text = "SessionTracker dump:\nSession Sets (\(groups.count))/(\(sessions.count)):\n"
        for (timeout, members) in groups {
            text += "\(members.count) expire at \(Self.date(inMilliseconds: Int(timeout))):\n"
            text += members.map { "\t\(hexadecimal($0.id))\n" }.joined()
        }
        let owners = sessions.filter { !$0.ephemerals.isEmpty }
        text += "ephemeral nodes dump:\nSessions with Ephemerals (\(owners.count)):\n"
        for owner in owners {
            text += "\(hexadecimal(owner.session.id)):\n" + owner.ephemerals.map { "\t\($0)\n" }.joined()
        }
        text += "Connections dump:\nConnections Sets (1)/(\(connections.count)):\n"
        text +=
            "\(connections.count) expire at \(Self.date(inMilliseconds: configuration.connectTimeoutMilliseconds)):\n"
        for connection in connections.all {
            text += "\tip: /\(connection.endpoint) sessionId: \(hexadecimal(connection.machine.session))\n"
        }
        return text
    }

    /// Formats the time `milliseconds` from now as Java's `Date.toString` does.
    private static func date(inMilliseconds milliseconds: Int) -> String {
        let seconds = (Int(WallClock.now.rawValue) + milliseconds) / 1_000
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
