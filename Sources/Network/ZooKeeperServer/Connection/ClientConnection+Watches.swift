import CoreTypes
import NIOCore
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Requests about watches.
extension ClientConnection {
    /// Sets a watch, unless the connection has as many as it may have.
    func watch(_ path: RawSpan, _ kind: WatchKind) -> LocalAnswer {
        guard engine.watches.count(of: attachment) < server.configuration.watchesPerConnectionMax else {
            return .tooManyWatches
        }
        engine.watches.add(attachment, kind, path: path)
        return .body
    }

    /// What a client that was away waits for: told at once if it has happened, watched for again if not.
    ///
    /// All events of the request precede its reply, and carry zxid -1, as in ZooKeeper. What persistent watches missed is
    /// not told, as there. Of a znode that the client may not read nothing is told.
    func setWatches(_ body: RawSpan, hasPersistent: Bool) throws -> LocalAnswer {
        var request = try SetWatchesRequest(body, hasPersistent: hasPersistent)
        let seen = request.relativeZxid
        while let element = try request.next() {
            let path = element.path
            let kind: WatchKind
            let rearming: WatchRearming
            switch element.kind {
            case .data:
                kind = .data
                rearming = try judge(path) { .data(mzxid: $0?.mzxid, relativeZxid: seen) }
            case .exist:
                kind = .data
                rearming = try judge(path) { .exist(isThere: $0 != nil) }
            case .child:
                kind = .child
                rearming = try judge(path) { .child(pzxid: $0?.pzxid, relativeZxid: seen) }
            case .persistent: (kind, rearming) = (.persistent, .arm)
            case .persistentRecursive: (kind, rearming) = (.persistentRecursive, .arm)
            }
            switch rearming {
            case .arm:
                if watch(path, kind) == .tooManyWatches { return .tooManyWatches }
            case .fire(let type):
                tell(type, path: path, zxid: -1)
            }
        }
        return .body
    }

    func addWatch(_ body: RawSpan, into bytes: ByteBuilder) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let request = try PathNumberRequest(from: &reader)
        if request.path.byteCount > Limits.pathByteCountMax { return .failed(.badArguments) }
        guard let mode = AddWatchMode(rawValue: request.number) else { return .failed(.marshallingError) }
        // ZooKeeper answers with an error record of no error.
        bytes.append(bigEndian: ErrorCode.ok.rawValue)
        switch mode {
        case .persistent: return watch(request.path, .persistent)
        case .persistentRecursive: return watch(request.path, .persistentRecursive)
        }
    }

    func checkWatches(_ body: RawSpan) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let request = try PathNumberRequest(from: &reader)
        guard let type = WatcherType(rawValue: request.number) else { return .failed(.marshallingError) }
        return engine.watches.contains(attachment, type, path: request.path) ? .body : .failed(.noWatcher)
    }

    func removeWatches(_ body: RawSpan) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let request = try PathNumberRequest(from: &reader)
        guard let type = WatcherType(rawValue: request.number) else { return .failed(.marshallingError) }
        return engine.watches.remove(attachment, type, path: request.path) ? .body : .failed(.noWatcher)
    }

    /// Adds an event to what leaves with this turn, before any reply that comes after it.
    func tell(_ type: WatchEventType, path: RawSpan, zxid: Int64) {
        guard machine.phase != .closed else { return }
        output.append(event: type, path: path, zxid: zxid)
        statistics.sent += 1
        server.noteEvent()
        server.mark(self)
    }

    private func judge(_ path: RawSpan, _ rearming: (Stat?) -> WatchRearming) throws(TreeFailure) -> WatchRearming {
        let identities = identities.encoded
        do throws(TreeFailure) {
            return rearming(
                try tree.withLock { tree throws(TreeFailure) in
                    try tree.statForWatch(path, identities: identities.bytes)
                })
        } catch {
            guard error == .refused(.noAuth) else { throw error }
            return .arm
        }
    }
}
