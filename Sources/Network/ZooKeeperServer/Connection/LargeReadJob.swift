import CoreTypes
import NIOCore
import ReplicaEngine
import Synchronization
import ZnodeTree
import ZooKeeperWire

/// The state from which another thread encodes the reply of a `LargeRead`.
final class LargeReadJob: Sendable {
    private enum Source {
        case view(SubtreeView)
        case ephemerals(OwnedPaths)
    }

    private let operation: OpCode
    private let body: [UInt8]
    private let identities: [UInt8]
    private let multi: MultiRead
    private let source: Source
    /// The reads of a `multiRead` that only the connection can answer, by their offsets in `body`.
    private let answered: [Int: (answer: LocalAnswer, bytes: [UInt8])]
    /// The request's ID in `ProvisionalWatches`.
    private let listID: UInt64
    /// The paths of the lists with a watch that have succeeded.
    private let watchedPaths = Mutex<[[UInt8]]>([])

    /// Takes a view of the tree, and sets the request's watches. Fails if the connection must refuse the request.
    init?(_ operation: OpCode, body: RawSpan, on connection: ClientConnection) {
        let multi = MultiRead(connection, byteCountMax: connection.server.configuration.unreadReplyByteCountMax)
        guard let source = try? Self.source(of: operation, body: body, on: connection) else { return nil }
        let (identities, setsWatches) = (connection.encodedIdentities, operation != .multiRead || multi.isKeeper)
        var answered: [Int: (answer: LocalAnswer, bytes: [UInt8])] = [:]
        listID = connection.provisionalWatches.begin()
        var hasCapacity = true
        ZnodeRead.forEach(in: operation, body) { read, offset in
            if read.isSpecial {
                let bytes = ByteBuilder()
                let fields = body.extracting(droppingFirst: offset)
                let answer = connection.answer(read.operation, fields: fields, setsWatch: setsWatches, into: bytes)
                if answer == .tooManyWatches { hasCapacity = false }
                return answered[offset] = (answer, [UInt8](copying: bytes.bytes))
            }
            guard setsWatches, read.wantsWatch, Self.isWatchable(read, identities.bytes, connection.tree) else {
                return
            }
            if read.isList {
                let isNew = !connection.engine.watches.contains(connection.attachment, .children, path: read.path)
                connection.provisionalWatches.add([UInt8](copying: read.path), isNew: isNew)
            }
            if connection.watch(read.path, read.isList ? .child : .data, isProvisional: true) != .body {
                hasCapacity = false
            }
        }
        guard hasCapacity else {
            connection.cutOffForWatches()
            return nil
        }
        (self.operation, self.body, self.multi, self.source) = (operation, [UInt8](copying: body), multi, source)
        (self.identities, self.answered) = ([UInt8](copying: identities.bytes), answered)
    }

    private static func source(of operation: OpCode, body: RawSpan, on connection: ClientConnection) throws -> Source {
        try connection.tree.withLock { tree in
            if operation == .getEphemerals { return .ephemerals(tree.ephemerals(of: connection.machine.session)) }
            var reader = JuteReader(body)
            if operation != .multiRead {
                let read = try ZnodeRead(operation, from: &reader)
                if !read.isRecursive { return .view(try SubtreeView(of: &tree, directory: read.path, for: body)) }
            }
            return .view(try SubtreeView(of: &tree, directory: RawSpan(), for: body))
        }
    }

    private static func isWatchable(_ read: borrowing ZnodeRead, _ identities: RawSpan, _ tree: SharedTree) -> Bool {
        let path = read.path
        do {
            return try tree.withLock { try $0.statForWatch(path, identities: identities) } != nil
                || read.operation == .exists
        } catch {
            return false
        }
    }

    /// Removes the watches of the lists that have failed after all, for example because of a child's ACL.
    func removeUnusedWatches(of connection: ClientConnection) {
        for path in connection.provisionalWatches.finish(listID, succeeded: watchedPaths.withLock { $0 }) {
            _ = connection.engine.watches.remove(connection.attachment, .children, path: path.span.bytes)
        }
    }

    // MARK: On the other thread

    /// Returns the reply, and a storage fault if one occurred.
    func encode(xid: Int32, zxid: Int64) -> (ByteBuffer, TreeFailure?) {
        let (bytes, body) = (ByteBuilder(), body)
        var fault: TreeFailure?
        func code(_ failure: TreeFailure) -> ErrorCode {
            if case .refused(let code) = failure { return code }
            fault = failure
            return .systemError
        }
        bytes.append(replyTo: xid, zxid: zxid, error: .ok, bodyByteCount: 0)
        do {
            switch source {
            case .ephemerals(let paths): try ClientConnection.append(paths, matching: body.span.bytes, to: bytes)
            case .view(let view):
                let answer = try view.read { try self.answer(from: &$0, into: bytes, code: code) }
                if case .failed(let code) = answer { throw TreeFailure.refused(code) }
            }
            _ = bytes.endReply(at: 0)
        } catch {
            bytes.removeAll()
            let code = (error as? TreeFailure).map(code) ?? .marshallingError
            bytes.append(replyTo: xid, zxid: zxid, error: code, bodyByteCount: 0)
        }
        var reply = ByteBuffer()
        reply.writeBytes(bytes.bytes)
        return (reply, fault)
    }

    private func answer(
        from tree: inout ZnodeTree, into bytes: ByteBuilder, code: (TreeFailure) -> ErrorCode
    ) throws -> LocalAnswer {
        let body = body
        guard operation == .multiRead else {
            var reader = JuteReader(body.span.bytes)
            _ = try answer(operation, &reader, from: &tree, into: bytes)
            return .body
        }
        return try multi.answer(body.span.bytes, into: bytes, code: code) { operation, reader, seenCount in
            guard ZnodeRead.isAllowedInMulti(operation) else { return nil }
            if let (answer, encoded) = answered[reader.offset] {
                _ = try ZnodeRead(operation, from: &reader)
                bytes.append(encoded.span.bytes)
                return answer
            }
            seenCount += try answer(operation, &reader, from: &tree, into: bytes)
            return .body
        }
    }

    @_lifetime(reader: copy reader)
    private func answer(
        _ operation: OpCode, _ reader: inout JuteReader, from tree: inout ZnodeTree, into bytes: ByteBuilder
    ) throws -> Int {
        let identities = identities
        var copy = reader
        let read = try ZnodeRead(operation, from: &copy)
        let count = try ZnodeRead.answer(
            operation, &reader, from: &tree, identities: identities.span.bytes, byteCountMax: multi.byteCountMax,
            into: bytes)
        if read.isList, read.wantsWatch {
            let path = [UInt8](copying: read.path)
            watchedPaths.withLock { $0.append(path) }
        }
        return count
    }
}
