internal import CoreTypes
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// The state from which another thread encodes the reply of a large read.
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
    init?(_ operation: OpCode, body: RawSpan, on connection: Connection) {
        let (reads, watches) = (connection.reads, connection.reads.watches)
        let multi = MultiRead(
            isKeeper: reads.isOfKeeperClient, byteCountMax: connection.gateway.settings.unreadReplyByteCountMax)
        guard let source = try? Self.source(of: operation, body: body, reads) else { return nil }
        let (identities, setsWatches) = (reads.identities, operation != .multiRead || multi.isKeeper)
        var answered: [Int: (answer: LocalAnswer, bytes: [UInt8])] = [:]
        listID = watches.provisional.begin()
        var hasCapacity = true
        ZnodeRead.forEach(in: operation, body) { read, offset in
            if read.isSpecial {
                let bytes = ByteBuilder()
                let fields = body.extracting(droppingFirst: offset)
                let answer = reads.answer(read.operation, fields: fields, setsWatch: setsWatches, into: bytes)
                if answer == .tooManyWatches { hasCapacity = false }
                return answered[offset] = (answer, [UInt8](copying: bytes.bytes))
            }
            if read.isNameList {
                let path = read.path
                reads.tree.withLock { CachedLists.expect(path, &$0) }
            }
            guard setsWatches, read.wantsWatch, Self.isWatchable(read, identities.bytes, reads.tree) else {
                return
            }
            if watches.add(read.path, read.isList ? .child : .data, isProvisional: true) != .body {
                hasCapacity = false
            }
        }
        guard hasCapacity else {
            connection.cutOff(watches.excess)
            return nil
        }
        (self.operation, self.body, self.multi, self.source) = (operation, [UInt8](copying: body), multi, source)
        (self.identities, self.answered) = ([UInt8](copying: identities.bytes), answered)
    }

    private static func source(of operation: OpCode, body: RawSpan, _ reads: LocalReads) throws -> Source {
        try reads.tree.withLock { tree in
            if operation == .getEphemerals { return .ephemerals(tree.ephemerals(of: reads.session)) }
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

    /// Caches the lists, and removes the watches of those that have failed after all, for example because of a child's ACL.
    func finish(_ reads: LocalReads) {
        if case .view(let view) = source { reads.tree.withLock { view.passLists(to: &$0) } }
        reads.watches.finishList(listID, succeeded: watchedPaths.withLock { $0 })
    }

    // MARK: On the other thread

    /// Appends the reply to an empty builder, and returns a storage fault if one occurred.
    func encode(xid: Int32, zxid: Int64, into bytes: ByteBuilder) -> TreeFailure? {
        let body = body
        var fault: TreeFailure?
        func code(_ failure: TreeFailure) -> ErrorCode {
            if case .refused(let code) = failure { return code }
            if failure == .replyTooLarge { return .badArguments }
            fault = failure
            return .systemError
        }
        bytes.append(replyTo: xid, zxid: zxid, error: .ok, bodyByteCount: 0)
        do {
            switch source {
            case .ephemerals(let paths): unsafe try LocalReads.append(paths, matching: body.span.bytes, to: bytes)
            case .view(let view):
                let answer = try view.read { try self.answer(from: &$0, into: bytes, code: code) }
                if case .failed(let code) = answer { throw TreeFailure.refused(code) }
                if answer == .tooLarge { throw TreeFailure.replyTooLarge }
            }
            _ = bytes.endReply(at: 0)
        } catch {
            bytes.removeAll()
            let code = (error as? TreeFailure).map(code) ?? .marshallingError
            bytes.append(replyTo: xid, zxid: zxid, error: code, bodyByteCount: 0)
        }
        return fault
    }

    private func answer(
        from tree: inout ZnodeTree, into bytes: ByteBuilder, code: (TreeFailure) -> ErrorCode
    ) throws -> LocalAnswer {
        let body = body
        guard operation == .multiRead else {
            var reader = unsafe JuteReader(body.span.bytes)
            _ = try answer(operation, &reader, from: &tree, into: bytes)
            return .body
        }
        return unsafe try multi.answer(body.span.bytes, into: bytes, code: code) { operation, reader, seenCount in
            guard operation.traits.container == .multiRead else { return nil }
            if let (answer, encoded) = answered[reader.offset] {
                _ = try ZnodeRead(operation, from: &reader)
                unsafe bytes.append(encoded.span.bytes)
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
        let count = unsafe try ZnodeRead.answer(
            operation, &reader, from: &tree, identities: identities.span.bytes, byteCountMax: multi.byteCountMax,
            into: bytes)
        if read.isList, read.wantsWatch {
            let path = [UInt8](copying: read.path)
            watchedPaths.withLock { $0.append(path) }
        }
        return count
    }
}
