internal import CoreTypes
package import ZooKeeperWire

/// One operation of a write that a transaction's closure makes outside the transaction.
package struct OutsideWrite: Sendable {
    private let effect: WriteOperation.Effect
    package let path: [UInt8]
    private var isSequential = false
    private var version: Int32 = -1
    /// Truncated, because conditions compare only short committed data.
    private var data: [UInt8]?

    package static func all(in request: OpCode, _ body: RawSpan) -> [OutsideWrite] {
        var operations = RequestOperations(request, body: body)
        var writes: [OutsideWrite] = []
        while let operation = operations.next() {
            guard operation.effect != .check else { continue }
            var write = OutsideWrite(operation.effect, at: [UInt8](copying: body.extracting(operation.path)))
            var reader = JuteReader(body.extracting(operation.fields))
            if write.effect == .setData, let set = try? SetDataRequest(from: &reader), let data = set.data {
                write.data = [UInt8](copying: data.extracting(first: 128))
            } else if write.effect == .create, let create = try? CreateRequest(from: &reader, hasTTL: false) {
                write.isSequential = CreateMode(rawValue: create.flags)?.isSequential == true
            }
            if [.setData, .setACL, .delete].contains(write.effect) {
                write.version = body.integer(bigEndianAt: operation.fields.upperBound - 4, Int32.self)
            }
            writes.append(write)
        }
        return writes
    }

    private init(_ effect: WriteOperation.Effect, at path: [UInt8]) { (self.effect, self.path) = (effect, path) }

    /// Whether the write fails on a znode with these versions, which are nil if it is absent.
    package func fails(on versions: (data: Int32, acl: Int32)?) -> Bool {
        if effect == .create { return versions != nil && !isSequential }
        guard let versions else { return true }
        return version != -1 && version != (effect == .setACL ? versions.acl : versions.data)
    }

    package func changes(_ other: [UInt8]) -> Bool { path == other || TransactionDraft.split(path).parent == other }

    /// The path of a read that this write makes out of date, if any.
    package func invalidatedPath(in request: CommitRequest) -> [UInt8]? {
        let condition = request.reads.first { !isSequential && $0.path == path }?.condition
        let stats = request.stats.filter { !isSequential && $0.path == path }.map(\.stat)
        let exists = condition.map { $0.presence != .absent } ?? stats.last.map { $0 != nil }
        switch effect {
        case .setData:
            let content = condition?.content ?? .unread
            let isRead = content != .unread && content != .bytes(data) || stats.contains { $0?.mzxid ?? -1 != -1 }
            return isRead ? path : nil
        case .setACL: return stats.contains { $0?.aversion ?? -1 != -1 } ? path : nil
        case .create, .delete, .deleteSubtree:
            // A create of an existing znode fails, as does a delete of an absent one.
            if let exists { return exists == (effect == .create) ? nil : path }
            return invalidatedParent(in: request)
        case .check, .checkAbsence, .none: return nil
        }
    }

    private func invalidatedParent(in request: CommitRequest) -> [UInt8]? {
        let (parent, name) = TransactionDraft.split(path)
        // A new sequence number follows those of all siblings.
        let last = isSequential ? name + "9999999999".utf8 : name
        let isListed =
            request.reads.contains { $0.path == parent && $0.condition.children != nil }
            || request.ranges.contains { $0.path == parent && $0.condition.contains(last) }
            || request.stats.contains { $0.path == parent && $0.stat?.pzxid ?? -1 != -1 }
        return isListed ? parent : nil
    }
}
