internal import AviaryCommon
internal import CoreTypes
internal import ZooKeeperWire

/// The watches of one session. The client sets one persistent watch per path with `addWatch`, and filters its events
/// for each of the program's watches.
///
/// A server keeps only one watch mode (recursive or not) per path, the one requested last. A recursive watch reports
/// the creation and deletion of children, but ZooKeeper sends no children-changed event for it. The client therefore
/// synthesizes that event for the program's other watches on the path.
struct ClientWatches {
    private struct Watch {
        var path: String
        var scope: WatchScope
        var feed: WatchStream
        /// Whether a server has confirmed the watch.
        var isSet = false
        var isOver = false

        func wants(_ event: ZnodeEvent) -> Bool {
            let isOwn = ExactPath(event.path) == ExactPath(path)
            return switch scope {
            case .nextChange: isOwn && event.kind != .childrenChanged
            case .nextChildrenChange: isOwn && (event.kind == .childrenChanged || event.kind == .deleted)
            case .node: isOwn
            case .subtree:
                event.kind != .childrenChanged && (isOwn || event.path.utf8.starts(with: path.appendingName("").utf8))
            }
        }
    }

    private struct ReportedZxids {
        var existence: Int64
        var data: Int64
        var children: Int64

        init(_ zxid: Int64) { (existence, data, children) = (zxid, zxid, zxid) }
    }

    private struct PathState {
        /// Whether the program watches the subtree.
        var isRecursive = false
        /// Whether the server has confirmed a recursive watch.
        var isRecursiveOnServer = false
        /// For each kind of change to this znode (existence, data, children), the zxid up to which the changes have
        /// been reported to the program. Nil before the first `exists` reply.
        var reported: ReportedZxids?
        /// Whether the znode existed as of `reported.existence`, the zxid up to which its creations and deletions have
        /// been reported to the program.
        var existed = false
        /// Whether the znode exists according to the latest watch event or `exists` reply. This can differ from
        /// `existed`, because events without a zxid (ZooKeeper before 3.9) update only this flag.
        var existsNow = false
    }

    private var watches: [UInt64: Watch] = [:]
    private var paths: [ExactPath: PathState] = [:]
    /// All paths in this type are the server's. They are translated when an event is delivered.
    private let chroot: Chroot

    init(chroot: Chroot) { self.chroot = chroot }

    mutating func add(_ number: UInt64, _ path: String, _ scope: WatchScope, _ feed: WatchStream) {
        watches[number] = Watch(path: path, scope: scope, feed: feed)
        paths[ExactPath(path), default: PathState()].isRecursive = isRecursive(path) || scope == .subtree
    }

    func isRecursive(_ path: String) -> Bool { paths[path]?.isRecursive == true }

    /// Records that a server confirmed the watch on a path.
    mutating func isSet(_ path: String, isRecursive: Bool) { paths[path]?.isRecursiveOnServer = isRecursive }

    /// Removes a watch.
    ///
    /// - Returns: the watch's path if no other watch uses that path, so that the caller can remove the watch on the
    ///   server. Otherwise nil.
    mutating func remove(_ number: UInt64) -> String? {
        guard let watch = watches.removeValue(forKey: number) else { return nil }
        if watches.values.contains(where: { ExactPath($0.path) == ExactPath(watch.path) }) { return nil }
        paths[watch.path] = nil
        return watch.path
    }

    // MARK: Events

    /// Handles a watch event from the server.
    ///
    /// - Parameters:
    ///   - zxid: the zxid of the change, or nil if the server did not send it.
    ///   - least: the highest zxid seen so far.
    mutating func fire(_ type: WatchEventType, _ path: String, zxid: Int64?, atLeast least: Int64) {
        let kind: ZnodeEvent.Kind
        switch type {
        case .nodeCreated: kind = .created
        case .nodeDeleted: kind = .deleted
        case .nodeDataChanged: kind = .dataChanged
        case .nodeChildrenChanged:
            if paths[path]?.isRecursiveOnServer == true { return }
            kind = .childrenChanged
        default: return
        }
        if kind == .created || kind == .deleted { paths[path]?.existsNow = kind == .created }
        note(kind, path, zxid)
        notify(ZnodeEvent(kind, path: path, zxid: zxid ?? least))
        guard kind == .created || kind == .deleted else { return }
        if let parent = path.parentPath, paths[parent]?.isRecursiveOnServer == true {
            note(.childrenChanged, parent, zxid)
            notify(ZnodeEvent(.childrenChanged, path: parent, zxid: zxid ?? least))
        }
    }

    private mutating func note(_ kind: ZnodeEvent.Kind, _ path: String, _ zxid: Int64?) {
        guard let zxid, let place = paths[path] else { return }
        switch kind {
        case .created, .deleted:
            paths[path]?.reported = ReportedZxids(zxid)
            paths[path]?.existed = place.existsNow
        case .dataChanged: paths[path]?.reported?.data = zxid
        case .childrenChanged: paths[path]?.reported?.children = zxid
        }
    }

    /// Delivers an event to every watch that it matches.
    ///
    /// - Parameter isOld: whether the event describes a change that was missed while disconnected. Watches that no
    ///   server has confirmed yet do not receive it, because the change may have happened before they were set.
    private mutating func notify(_ event: ZnodeEvent, isOld: Bool = false) {
        for (number, watch) in watches where !watch.isOver && watch.wants(event) && (watch.isSet || !isOld) {
            if watch.scope == .nextChange || watch.scope == .nextChildrenChange { watches[number]?.isOver = true }
            watch.feed.send(ZnodeEvent(event.kind, path: chroot.clientPath(event.path), zxid: event.zxid))
        }
    }

    // MARK: Reconnecting

    /// Encodes the body of an `addWatch` request.
    static func request(_ path: String, isRecursive: Bool) -> [UInt8] {
        let body = ByteBuilder()
        body.append(juteString: path)
        body.append(bigEndian: Int32(isRecursive ? 1 : 0))
        return [UInt8](copying: body.bytes)
    }

    /// Called when the session attaches to a server.
    ///
    /// - Returns: the paths to watch again and to check for missed changes.
    mutating func connectionChanged() -> [String] {
        for path in paths.keys { paths[path]?.isRecursiveOnServer = false }
        // The client cannot find out which descendants changed while it was disconnected, so subtree watches end with
        // `overflow`.
        for (number, watch) in watches where watch.scope == .subtree && watch.isSet && !watch.isOver {
            watches[number]?.isOver = true
            watch.feed.end(
                AviaryError(
                    .overflow,
                    """
                    \(chroot.clientPath(watch.path).short): the connection was lost, so events may be missing; read \
                    the subtree again and set a new watch
                    """))
        }
        return paths.keys.map(\.text).sorted()
    }

    /// Called when the cluster has lost writes that the client has seen. The recorded zxids then mean nothing, so
    /// `reconcile` reports each watched znode as deleted, and as created if it exists.
    mutating func forgetHistory() {
        for (path, state) in paths where state.reported != nil {
            paths[path]?.reported = ReportedZxids(0)
            paths[path]?.existed = state.existsNow
        }
    }

    /// Handles the `exists` reply that follows an `addWatch`, and reports the changes that were missed while
    /// disconnected.
    ///
    /// - Parameter number: the watch's number if it is new, or nil after a reconnect.
    mutating func reconcile(at path: String, _ outcome: CallOutcome, isNew number: UInt64? = nil) {
        guard case .reply(let error, let body, let zxid) = outcome, error == .ok || error == .noNode,
            let place = paths[path]
        else { return }
        if let number { watches[number]?.isSet = true }
        var reader = JuteReader(body.bytes)
        let stat = error == .ok ? try? Stat(from: &reader) : nil
        if number == nil, let reported = place.reported { compare(path, stat, place, reported, now: zxid) }
        paths[path]?.existsNow = stat != nil
        paths[path]?.existed = stat != nil
        paths[path]?.reported = ReportedZxids(max(zxid, place.reported?.existence ?? 0))
    }

    private mutating func compare(
        _ path: String, _ stat: Stat?, _ place: PathState, _ reported: ReportedZxids, now zxid: Int64
    ) {
        guard let stat else {
            if place.existsNow { notify(ZnodeEvent(.deleted, path: path, zxid: zxid), isOld: true) }
            return
        }
        if stat.czxid > reported.existence, !place.existsNow || place.existed {
            if place.existsNow { notify(ZnodeEvent(.deleted, path: path, zxid: stat.czxid), isOld: true) }
            return notify(ZnodeEvent(.created, path: path, zxid: stat.czxid), isOld: true)
        }
        var missed: [ZnodeEvent] = []
        if stat.mzxid > max(reported.data, stat.czxid) {
            missed.append(ZnodeEvent(.dataChanged, path: path, zxid: stat.mzxid))
        }
        if stat.pzxid > max(reported.children, stat.czxid) {
            missed.append(ZnodeEvent(.childrenChanged, path: path, zxid: stat.pzxid))
        }
        for event in missed.sorted(by: { $0.zxid < $1.zxid }) { notify(event, isOld: true) }
    }

    mutating func end() {
        for watch in watches.values { watch.feed.end(nil) }
        watches.removeAll()
        paths.removeAll()
    }
}
