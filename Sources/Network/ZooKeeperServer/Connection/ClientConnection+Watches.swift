import CoreTypes
import NIOCore
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Requests about watches.
extension ClientConnection {
    /// Sets a watch, unless the connection has reached its limit.
    func watch(_ path: RawSpan, _ kind: WatchKind, isProvisional: Bool = false) -> LocalAnswer {
        guard engine.watches.count(of: attachment) < server.configuration.watchesPerConnectionMax else {
            return .tooManyWatches
        }
        if kind == .child, !isProvisional { provisionalWatches.confirm(path) }
        engine.watches.add(attachment, kind, path: path)
        return .body
    }

    func cutOffForWatches() {
        cutOff("the connection exceeded the limit of \(server.configuration.watchesPerConnectionMax) watches")
    }

    /// Restores the watches of a client that has reconnected. A watch whose event the client missed fires immediately,
    /// and the others are set again.
    ///
    /// As in ZooKeeper, these events precede the reply and carry zxid -1, and missed events of persistent watches are
    /// not sent. No event is sent for a znode that the client may not read.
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
                rearming = try rearmingAction(path) { .data(mzxid: $0?.mzxid, relativeZxid: seen) }
            case .exist:
                kind = .data
                rearming = try rearmingAction(path) { .exist(isThere: $0 != nil) }
            case .child:
                kind = .child
                rearming = try rearmingAction(path) { .child(pzxid: $0?.pzxid, relativeZxid: seen) }
            case .persistent: (kind, rearming) = (.persistent, .arm)
            case .persistentRecursive: (kind, rearming) = (.persistentRecursive, .arm)
            }
            switch rearming {
            case .arm:
                if watch(path, kind) == .tooManyWatches { return .tooManyWatches }
            case .fire(let type):
                sendEvent(type, path: path, zxid: -1)
            }
        }
        return .body
    }

    func addWatch(_ body: RawSpan, into bytes: ByteBuilder) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let request = try PathNumberRequest(from: &reader)
        if request.path.byteCount > Limits.pathByteCountMax { return .failed(.badArguments) }
        guard let mode = AddWatchMode(rawValue: request.number) else { return .failed(.marshallingError) }
        // ZooKeeper's reply is an error record with the code OK.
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

    /// Appends a watch event to the output, ahead of any later reply.
    func sendEvent(_ type: WatchEventType, path: RawSpan, zxid: Int64) {
        guard machine.phase != .closed else { return }
        output.append(event: type, path: path, zxid: zxid)
        statistics.sent += 1
        server.noteEvent()
        server.mark(self)
    }

    private func rearmingAction(_ path: RawSpan, _ rearming: (Stat?) -> WatchRearming) throws(TreeFailure)
        -> WatchRearming
    {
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
