import Clustering
import Consensus
import CoreTypes
import Gateway
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// The HTML status pages.
extension ZooKeeperServer {
    /// The overview page: health conditions, request rates, the role of each server, and the busiest clients.
    func overview(by measure: Usage.Measure) -> String {
        let (status, replica) = (engine.status, replicaSummary())
        var page = Page()
        let health = engine.checkHealth()
        for condition in health.conditions {
            let name = (condition == health.notReady ? "Not ready: " : "") + condition.kind.rawValue
            page.paragraph(html: "<b>\(name)</b>, " + Page.escaped(condition.detail), kind: "trouble")
        }
        if engine.isClustered { addServers(to: &page) }
        page.figures([
            ("Writes per second", "\(activity.writesPerSecond)"), ("Reads per second", "\(activity.readsPerSecond)"),
            ("Write latency, p50 / p99", Self.times(statistics.writeTimes)),
            ("Read latency, p50 / p99", Self.times(statistics.readTimes)),
            ("Disk sync, p50 / p99", Self.times(status.syncTimes)),
            ("Sessions", "\(replica.sessionCount)"), ("Connections", "\(connections.count)"),
            ("Znodes", "\(replica.znodeCount)"), ("Ephemerals", "\(replica.ephemeralCount)"),
            ("Watches", "\(replica.watchCount)"), ("Last zxid", hexadecimal(replica.zxid)),
            ("Store", Self.size(replica.storeByteCount)), ("Transaction log", Self.size(replica.logByteCount)),
            ("Free disk, data / log", freeSpace),
            ("Uptime", Self.duration((now - startedAt) / 1_000_000_000)), ("Release", Release.version),
            ("Command version", "\(engine.commandVersion)\(engine.isUpgradeHeld ? ", held" : "")"),
            (
                "Rollback",
                engine.isRollbackPossible.map { $0 ? "possible" : "only with this command version" } ?? "unknown"
            ),
        ])
        addRecoveryWindow(to: &page)
        addUsage(by: measure, to: &page)
        return page.html(title: title, refreshSeconds: 2)
    }

    private func addRecoveryWindow(to page: inout Page) {
        guard let window = engine.recoveryWindow else { return }
        page.heading("Recovery window")
        page.paragraph(html: "The oldest restorable point in time is \(window.start).")
        for gap in window.gaps { page.paragraph(html: "A snapshot installation left a gap from \(gap).") }
    }

    private var freeSpace: String {
        let counts = engine.diskMetrics().filter { $0.name.hasSuffix("_dir_free_bytes") }.map { Int($0.value) ?? -1 }
        return counts.map { $0 < 0 ? "unknown" : Self.size($0) }.joined(separator: " / ")
    }

    private var title: String {
        guard engine.isClustered else { return "Aviary, standalone server" }
        let place = "Aviary, server \(configuration.serverNumber) of \(engine.members.count)"
        return "\(place), \(mode == .electing ? "not ready" : mode.rawValue)"
    }

    private func addServers(to page: inout Page) {
        let servers = engine.serverStates
        let awayCount = servers.count { $0.health == .away }
        page.heading(awayCount == 0 ? "Servers" : "Servers: \(awayCount) of \(servers.count) unreachable")
        page.table(
            ["Server", "Address", "Role", "Health", "Release", "Lag in slots", "Clients"], rows: servers.map(row),
            kind: "servers", rowKinds: servers.map(\.health.rawValue))
        for link in engine.stops.brokenLinks {
            page.paragraph(html: "Servers \(link[0]) and \(link[1]) do not reach each other.", kind: "trouble")
        }
    }

    private func row(of server: ServerState) -> [String] {
        var (role, health) = (server.role.rawValue, server.health.rawValue)
        if server.health == .away {
            let silence = server.silentMilliseconds.map { " for \(Self.duration(Int64($0 / 1_000)))" }
            health = "<b>unreachable</b>" + (silence ?? "")
        } else if server.role == .voter, engine.leader != .none {
            role = server.id.replica == engine.leader ? "leader" : "follower"
        }
        let address = server.entry.map { "\(PeerAddress(host: $0.member.host, port: $0.member.peerPort))" }
        let clients = server.clientCount.map { "\($0)\(server.acceptsClients ? "" : ", accepts none")" }
        let facts: [String?] = [server.release, server.lagSlotCount.map { "\($0)" }, clients]
        let name = "\(server.id)\(server.id.rawValue == configuration.serverNumber ? " (this server)" : "")"
        return [name, Page.escaped(address ?? "–"), role, health] + facts.map { $0 ?? "–" }
    }

    /// The page needs no authentication, so it hides user names and protected paths unless `aviary.showAllNames` is set.
    private func addUsage(by measure: Usage.Measure, to page: inout Page) {
        page.heading("Busiest clients and paths")
        let links = Usage.Measure.allCases.map { $0 == measure ? "<b>\($0)</b>" : "<a href=\"/?by=\($0)\">\($0)</a>" }
        page.paragraph(
            html:
                "Totals of the last \(gateway.usage.milliseconds(at: now) / 1_000) s, by \(links.joined(separator: " · "))"
        )
        for (subject, table) in gateway.usage.tables {
            let rows: [[String]] = table.busiest(5, by: measure).map { name, total in
                let isShown =
                    table === gateway.usage.paths
                    ? shows(earlierPath: name) : table !== gateway.usage.users || configuration.security.showsAllNames
                return [
                    isShown ? Page.escaped(ClientNames.text(name)) : "<i>not public; see aviaryctl top</i>",
                    "\(total.requestCount)",
                    total.byteCount < 10_240 ? "\(total.byteCount) B" : Self.size(total.byteCount),
                    "\(total.nanoseconds / 1_000_000) ms",
                ]
            }
            let title = subject.prefix(1).uppercased() + subject.dropFirst()
            if !rows.isEmpty { page.table([title, "Requests", "Bytes", "Time"], rows: rows, kind: "usage") }
        }
    }

    // MARK: Znodes

    /// A znode's page lists at most this many children, and stops early if their names are very long.
    private static let shownChildCountMax = 1_000
    private static let shownByteCountMax = 65_536

    /// The page of one znode, as an unauthenticated client may see it.
    func znodePage(_ path: String) -> HTTPPage {
        var page = Page()
        guard configuration.security.showsZnodes else {
            page.paragraph(html: "This port shows no znodes. To browse them here, set aviary.showZnodes=true.")
            return HTTPPage(status: 403, html: page.html(title: "Znodes"))
        }
        page.paragraph(html: Self.ancestors(of: path))
        let (anyone, bytes) = (ClientIdentities(address: []).encoded, ByteBuilder())
        var (names, nameByteCount) = ([String](), 0)
        let encodedPath = Array(path.utf8)
        if engine.shouldPostpone(encodedPath.span.bytes), path.hasPrefix("/zookeeper/quota/") {
            page.paragraph(html: "A new quota is being counted. Try again in a few seconds.", kind: "trouble")
            return HTTPPage(status: 503, html: page.html(title: path))
        }
        do throws(any Error) {
            guard configuration.allowsUnauthenticated else { throw TreeFailure.refused(.noAuth) }
            let stat = try engine.shared.withLock { tree throws(TreeFailure) in
                try tree.requireReadPermission(encodedPath.span.bytes, identities: anyone.bytes)
                _ = try tree.getData(encodedPath.span.bytes, identities: anyone.bytes, into: bytes)
                let stat = try tree.stat(encodedPath.span.bytes, identities: anyone.bytes)
                let cost = ScanCost.ofListing(encodedPath.span.bytes, isRecursive: false, &tree)
                guard cost <= 10 * Self.shownChildCountMax else { return stat }
                return try tree.forEachChild(of: encodedPath.span.bytes, identities: anyone.bytes, after: []) { child in
                    names.append(String(decoding: [UInt8](copying: child.name), as: UTF8.self))
                    nameByteCount += child.name.byteCount
                    return names.count < Self.shownChildCountMax && nameByteCount < 2 * Self.shownByteCountMax
                }
            }
            var reader = JuteReader(bytes.bytes)
            var data: [UInt8] = []
            if let found = try reader.buffer() { data = [UInt8](copying: found) }
            addData(data, to: &page)
            add(stat, to: &page)
            try addACL(of: encodedPath, for: anyone, to: &page)
            addChildren(of: path, stat, names, to: &page)
        } catch {
            let (status, reason) =
                switch (error as? TreeFailure).map({ gateway.code(of: $0) }) {
                case .noAuth: (403, "this page shows only world-readable znodes")
                case .noNode, .badArguments: (404, "no such znode")
                default: (500, "cannot read the znode; see the server log")
                }
            page.paragraph(html: Page.escaped("\(path): \(reason)"), kind: "trouble")
            return HTTPPage(status: status, html: page.html(title: path))
        }
        return HTTPPage(status: 200, html: page.html(title: path))
    }

    private func addData(_ data: [UInt8], to page: inout Page) {
        guard !data.isEmpty else { return }
        var shown = data.prefix(Self.shownByteCountMax)
        // Do not cut a UTF-8 character in half.
        while shown.count < data.count, let last = shown.last, last & 0xC0 == 0x80 { shown.removeLast() }
        if shown.count < data.count, let last = shown.last, last >= 0xC0 { shown.removeLast() }
        if let text = String(validating: shown, as: UTF8.self), !text.unicodeScalars.contains(where: { $0 == "\0" }) {
            page.text(text)
        } else {
            page.text(
                shown.prefix(1_024).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined(separator: " "))
        }
        if data.count > shown.count { page.paragraph(html: "Showing the first \(shown.count) of \(data.count) bytes.") }
    }

    private func add(_ stat: Stat, to page: inout Page) {
        page.figures([
            ("Bytes", "\(stat.dataLength)"), ("Version", "\(stat.version)"), ("Children", "\(stat.numChildren)"),
            ("Created", WallClockTime(rawValue: stat.ctime).utcText),
            ("Changed", WallClockTime(rawValue: stat.mtime).utcText),
            ("Created by zxid", hexadecimal(UInt64(bitPattern: stat.czxid))),
            ("Changed by zxid", hexadecimal(UInt64(bitPattern: stat.mzxid))),
            (
                "Ephemeral owner",
                stat.ephemeralOwner == 0 ? "none" : hexadecimal(UInt64(bitPattern: stat.ephemeralOwner))
            ),
        ])
    }

    /// Shows what `getACL` returns to the same viewer, but never a password's digest.
    private func addACL(of path: [UInt8], for identities: ByteBuilder, to page: inout Page) throws {
        let bytes = ByteBuilder()
        try engine.read { try $0.getACL(path.span.bytes, identities: identities.bytes, into: bytes) }
        var reader = JuteReader(bytes.bytes)
        let rows: [[String]] = try ACL(from: &reader).entries.map { entry in
            let scheme = String(decoding: entry.scheme, as: UTF8.self)
            let id = String(decoding: entry.id.prefix(1_024), as: UTF8.self)
            let shown = scheme == "digest" ? "\(id.prefix { $0 != ":" }):x" : id
            return [scheme, shown, entry.permissions.letters].map(Page.escaped)
        }
        page.heading("ACL")
        page.table(["Scheme", "ID", "Permissions"], rows: rows)
    }

    private func addChildren(of path: String, _ stat: Stat, _ names: [String], to page: inout Page) {
        guard stat.numChildren > 0 else { return }
        page.heading("Children")
        guard !names.isEmpty else { return page.paragraph(html: "Too many children to show; use aviaryctl ls.") }
        let parent = path == "/" ? "" : path
        page.list(names.map { Page.link(toZnode: "\(parent)/\($0)", $0) })
        if stat.numChildren > names.count {
            page.paragraph(html: "Showing the first \(names.count) of \(stat.numChildren) children.")
        }
    }

    /// Breadcrumb links to each ancestor and to the znode itself.
    private static func ancestors(of path: String) -> String {
        var (links, above) = ([Page.link(toZnode: "/", "/")], "")
        for name in path.split(separator: "/") {
            above += "/\(name)"
            links.append(Page.link(toZnode: above, String(name)))
        }
        return links.joined(separator: " › ")
    }

    // MARK: Formatting

    private static func times(_ times: TimeHistogram) -> String {
        guard times.count > 0 else { return "none yet" }
        return [0.5, 0.99].map { quantile in
            let microseconds = (times.nanoseconds(quantile: quantile) + 999) / 1_000
            return microseconds < 1_000
                ? "\(microseconds) µs" : "\(microseconds / 100 / 10).\(microseconds / 100 % 10) ms"
        }.joined(separator: " / ")
    }

    private static func size(_ byteCount: Int) -> String {
        if byteCount >= 10 << 30 { return "\(byteCount >> 30) GiB" }
        return byteCount < 10 << 20 ? "\(byteCount >> 10) KiB" : "\(byteCount >> 20) MiB"
    }

    private static func duration(_ seconds: Int64) -> String {
        if seconds < 120 { return "\(seconds) s" }
        if seconds < 7_200 { return "\(seconds / 60) min" }
        return seconds < 172_800 ? "\(seconds / 3_600) h" : "\(seconds / 86_400) days"
    }
}

/// A page, and the status that it is sent with.
struct HTTPPage {
    var status: Int
    var html: String
}
