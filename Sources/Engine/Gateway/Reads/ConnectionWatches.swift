internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// The watches of one connection, and the requests about them.
final class ConnectionWatches {
    private let gateway: WireGateway
    private let engine: ReplicaEngine
    private let herd: HerdPacer
    private let countMax: Int
    var attachment = AttachmentID.none
    var provisional = ProvisionalWatches()
    /// The hash of the `setWatches` request that is partly restored, and the number of its watches that are.
    private var progress: (request: UInt64, count: Int)?

    init(_ gateway: WireGateway) {
        self.gateway = gateway
        (engine, herd, countMax) = (gateway.engine, gateway.load.herd, gateway.settings.watchesPerConnectionMax)
    }

    /// The reason for dropping the connection after `LocalAnswer.tooManyWatches`.
    var excess: String { "the connection exceeded the limit of \(countMax) watches" }

    /// Sets a watch, unless the connection has reached its limit.
    ///
    /// - Parameter isProvisional: the watch belongs to the large read that has just begun.
    func add(_ path: RawSpan, _ kind: WatchKind, isProvisional: Bool = false) -> LocalAnswer {
        guard engine.watches.count(of: attachment) < countMax else { return .tooManyWatches }
        if kind == .child, isProvisional {
            provisional.add([UInt8](copying: path), isNew: !engine.watches.contains(attachment, .children, path: path))
        } else if kind == .child {
            provisional.confirm(path)
        }
        herd.noteWatch()
        gateway.memory.add(byteCount: WatchTable.byteCount(pathByteCount: path.byteCount))
        engine.watches.add(attachment, kind, path: path)
        return .body
    }

    /// Removes the provisional watches of a large read, except those of the lists that have succeeded.
    func finishList(_ list: UInt64, succeeded: [[UInt8]]) {
        for path in provisional.finish(list, succeeded: succeeded) {
            _ = unsafe engine.watches.remove(attachment, .children, path: path.span.bytes)
        }
    }

    /// Restores the watches of a client that has reconnected. A watch whose event the client missed fires immediately,
    /// and the others are set again.
    ///
    /// As in ZooKeeper, these events precede the reply and carry zxid -1, and missed events of persistent watches are
    /// not sent. No event is sent for a znode that the client may not read.
    ///
    /// - Parameter countMax: restores only a part, which the next call with the same request skips.
    func restore(_ body: RawSpan, hasPersistent: Bool, countMax: Int? = nil, of connection: Connection) throws
        -> LocalAnswer
    {
        var request = try SetWatchesRequest(body, hasPersistent: hasPersistent)
        let (seen, identities) = (request.relativeZxid, connection.reads.identities)
        let start = restoredCount(in: body)
        for _ in 0..<start { _ = try request.next() }
        var count = 0
        defer { progress = countMax == nil ? nil : (hash64(body), start + count) }
        while count != countMax, let element = try request.next() {
            let path = element.path
            let kind: WatchKind
            let rearming: WatchRearming
            switch element.kind {
            case .data:
                kind = .data
                rearming = try rearmingAction(path, identities) { .data(mzxid: $0?.mzxid, relativeZxid: seen) }
            case .exist:
                kind = .data
                rearming = try rearmingAction(path, identities) { .exist(isThere: $0 != nil) }
            case .child:
                kind = .child
                rearming = try rearmingAction(path, identities) { .child(pzxid: $0?.pzxid, relativeZxid: seen) }
            case .persistent: (kind, rearming) = (.persistent, .arm)
            case .persistentRecursive: (kind, rearming) = (.persistentRecursive, .arm)
            }
            switch rearming {
            case .arm where path.isEmpty || path.byteCount > Limits.pathByteCountMax:
                // No event can have such a path.
                break
            case .arm:
                if add(path, kind) == .tooManyWatches { return .tooManyWatches }
            case .fire(let type):
                herd.noteWatch()
                connection.sendEvent(type, path: path, zxid: -1)
            }
            count += 1
        }
        return .body
    }

    /// Returns 0 for a malformed request.
    func unrestoredCount(in body: RawSpan, hasPersistent: Bool) -> Int {
        guard let request = try? SetWatchesRequest(body, hasPersistent: hasPersistent) else { return 0 }
        return request.count - restoredCount(in: body)
    }

    private func restoredCount(in body: RawSpan) -> Int {
        guard let progress, progress.request == hash64(body) else { return 0 }
        return progress.count
    }

    func add(request body: RawSpan, into bytes: ByteBuilder) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let request = try PathNumberRequest(from: &reader)
        if request.path.byteCount > Limits.pathByteCountMax { return .failed(.badArguments) }
        guard let mode = AddWatchMode(rawValue: request.number) else { return .failed(.marshallingError) }
        // ZooKeeper's reply is an error record with the code OK.
        bytes.append(bigEndian: ErrorCode.ok.rawValue)
        switch mode {
        case .persistent: return add(request.path, .persistent)
        case .persistentRecursive: return add(request.path, .persistentRecursive)
        }
    }

    /// Answers `checkWatches` or `removeWatches`.
    func check(_ body: RawSpan, removes: Bool) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let request = try PathNumberRequest(from: &reader)
        guard let type = WatcherType(rawValue: request.number) else { return .failed(.marshallingError) }
        let isSet =
            removes
            ? engine.watches.remove(attachment, type, path: request.path)
            : engine.watches.contains(attachment, type, path: request.path)
        return isSet ? .body : .failed(.noWatcher)
    }

    private func rearmingAction(
        _ path: RawSpan, _ identities: ByteBuilder, _ rearming: (Stat?) -> WatchRearming
    ) throws(TreeFailure) -> WatchRearming {
        do throws(TreeFailure) {
            return rearming(
                try engine.read { tree throws(TreeFailure) in
                    try tree.statForWatch(path, identities: identities.bytes)
                })
        } catch {
            guard error == .refused(.noAuth) else { throw error }
            return .arm
        }
    }
}
