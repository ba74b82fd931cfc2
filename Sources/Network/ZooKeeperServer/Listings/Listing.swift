import CoreTypes
import PosixIO
import ReplicaEngine
import ZnodeTree

/// The data for a list of connections, sessions or watches, as of one moment. Any thread can process it.
struct Listing: Sendable {
    enum Kind: String, Sendable {
        case stats, connections, dump, watches
        case watchesByPath = "watches_by_path"

        /// Accepts the names of four-letter words and of HTTP commands.
        init?(named name: String) { self.init(rawValue: AdminCommand(named: name)?.rawValue ?? "") }

        var hasPaths: Bool { self != .stats && self != .connections }
    }

    /// A watched path and its watchers, or an ephemeral znode and its owner.
    struct Entry {
        var path: [UInt8]
        var sessions: [SessionID]
    }

    /// Longer lists are refused, which bounds the memory and the time to take a view.
    static let entryCountMax = 100_000
    /// No new list starts while clients have left this much unread.
    static let unreadByteCountMax = 64 << 20
    static let refusal =
        "too many entries to list (more than \(entryCountMax)); use wchs or mntr for the counts\n"

    let kind: Kind
    let connections: [ConnectionSummary]
    let now: Int64
    let wallClock = WallClock.now.rawValue
    let connectTimeoutMilliseconds: Int
    /// The parts of `stat` that surround its list.
    private(set) var statistics: (heading: String, text: String, members: ZooKeeperServer.Members) = ("", "", [])
    private(set) var sessions: [Session] = []
    /// Filled by `expanded`.
    private(set) var entries: [Entry] = []
    private var ephemerals: [(owner: SessionID, paths: [[UInt8]])] = []
    private var watches: WatchSets?

    /// Takes the view, without sorting or formatting anything. Fails if the list would be too long.
    init?(_ kind: Kind, of server: ZooKeeperServer) {
        let engine = server.engine
        (self.kind, now) = (kind, server.now)
        connectTimeoutMilliseconds = server.configuration.connectTimeoutMilliseconds
        connections = server.sockets.all.map(ConnectionSummary.init)
        switch kind {
        case .connections: break
        case .stats: statistics = (server.heading, server.statisticsText(), server.statisticsMembers())
        case .watches, .watchesByPath:
            guard engine.watches.count <= Self.entryCountMax else { return nil }
            watches = engine.watches.sets
        case .dump:
            guard engine.read({ $0.sessionCount + $0.ephemeralCount }) <= Self.entryCountMax else { return nil }
            let open = engine.read { $0.openSessions }.filter { !$0.isHidden }
            sessions = open
            ephemerals = engine.read { tree in open.map { ($0.id, tree.ephemeralPaths(of: $0.id)) } }
        }
    }

    /// Returns the listing with its `entries`.
    func expanded() -> Listing {
        var result = self
        for (owner, paths) in ephemerals {
            let owners = [owner]
            result.entries += paths.map { Entry(path: $0, sessions: owners) }
        }
        let sessionOf = Dictionary(connections.map { ($0.attachment, $0.session) }) { first, _ in first }
        watches?.forEachPath { path, watchers in
            let sessions = watchers.compactMap { sessionOf[$0] }
            if !sessions.isEmpty { result.entries.append(Entry(path: path, sessions: sessions)) }
        }
        (result.ephemerals, result.watches) = ([], nil)
        return result
    }
}
