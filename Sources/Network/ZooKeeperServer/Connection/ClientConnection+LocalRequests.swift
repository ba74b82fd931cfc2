import CoreTypes
import NIOCore
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Requests that the server answers from its local copy of the tree.
extension ClientConnection {
    /// Executes a request that no longer has to wait, and appends its reply to the output.
    func execute(_ operation: OpCode, xid: Int32, body: RawSpan, receivedAt: Int64) {
        // A closed connection's requests are never postponed, and its client gets no replies.
        guard lifecycle.state != .closed || operation == .administer else { return }
        if operation == .getData { return getData(xid: xid, body: body, receivedAt: receivedAt) }
        if LargeRead.start(operation, xid: xid, body: body, receivedAt: receivedAt, on: self) { return }
        let scratch = server.scratch
        scratch.removeAll()
        let byteCountMax = server.configuration.unreadReplyByteCountMax
        let isTrial = LargeRead.mayHaveLargeReply(operation)
        let firstMax = isTrial ? min(byteCountMax, LargeRead.immediateByteCountMax) : byteCountMax
        let wasOfKeeperClient = isOfKeeperClient
        var result = answer(operation, body: body, byteCountMax: firstMax, into: scratch)
        if firstMax < byteCountMax, result == .failed(.badArguments) {
            isOfKeeperClient = wasOfKeeperClient
            if LargeRead.startJob(operation, xid: xid, body: body, receivedAt: receivedAt, on: self) { return }
            scratch.removeAll()
            result = answer(operation, body: body, byteCountMax: byteCountMax, into: scratch)
        }
        reply(operation, xid: xid, with: result, body: scratch.bytes, receivedAt: receivedAt)
    }

    /// Encodes the reply directly into the output, without a copy. Nothing else may append to the output meanwhile.
    private func getData(xid: Int32, body: RawSpan, receivedAt: Int64) {
        let (start, zxid) = (output.count, engine.appliedWireZxid)
        output.append(replyTo: xid, zxid: zxid, error: .ok, bodyByteCount: 0)
        let answer: LocalAnswer
        do {
            var reader = JuteReader(body)
            answer = try getData(&reader, setsWatch: true, into: output)
        } catch {
            answer = failure(error)
        }
        guard case .body = answer else {
            output.truncate(to: start)
            return reply(.getData, xid: xid, with: answer, body: RawSpan(), receivedAt: receivedAt)
        }
        replied(.getData, xid: xid, zxid: zxid, bodyByteCount: output.endReply(at: start), receivedAt: receivedAt)
    }

    private func reply(_ operation: OpCode, xid: Int32, with answer: LocalAnswer, body: RawSpan, receivedAt: Int64) {
        let zxid = engine.appliedWireZxid
        switch answer {
        case .body:
            reply(operation, xid: xid, zxid: zxid, body: body, receivedAt: receivedAt)
        case .failed(let error):
            reply(operation, xid: xid, zxid: zxid, error: error, body: RawSpan(), receivedAt: receivedAt)
        case .tooManyWatches: cutOffForWatches()
        }
    }

    private func answer(_ operation: OpCode, body: RawSpan, byteCountMax: Int, into bytes: ByteBuilder) -> LocalAnswer {
        do {
            var reader = JuteReader(body)
            var seenCount = 0
            let answer = try read(
                operation, &reader, setsWatch: true, byteCountMax: byteCountMax, seenCount: &seenCount, into: bytes)
            if let answer { return answer }
            // A page may also skip many deleted children, which its size does not show.
            if operation == .childPage || operation == .viewChildren { visitedCount += ChildPageRequest.countMax }
            switch operation {
            case .ping: return .body
            case .sasl:
                // The buffered body of a SASL step is already its reply.
                bytes.append(body)
                return .body
            case .getACL: return try getACL(body, into: bytes)
            case .multiRead: return try multiRead(body, byteCountMax: byteCountMax, into: bytes)
            case .getEphemerals:
                try Self.append(tree.withLock { $0.ephemerals(of: machine.session) }, matching: body, to: bytes)
                return .body
            case .getAllChildrenNumber: return try getAllChildrenNumber(body, into: bytes)
            case .checkNotExists: return try checkNotExists(body)
            case .checkStat: return try checkStat(body)
            case .administer: return try server.administration.answer(body, of: self, into: bytes)
            case .childPage: return try childPage(ChildPageRequest(from: &reader), into: bytes)
            case .whoAmI: return whoAmI(into: bytes)
            case .openView, .closeView, .viewZnode, .viewChildren:
                let identities = encodedIdentities
                try views.answer(operation, body, identities: identities.bytes, engine, into: bytes)
                return .body
            case .setWatches: return try setWatches(body, hasPersistent: false)
            case .setWatches2: return try setWatches(body, hasPersistent: true)
            case .addWatch: return try addWatch(body, into: bytes)
            case .checkWatches: return try checkWatches(body)
            case .removeWatches: return try removeWatches(body)
            default: return .failed(.unimplemented)
            }
        } catch {
            return failure(error)
        }
    }

    /// Maps any failure to an error reply: a malformed request, a refusal by the tree, or a store fault.
    private func failure(_ error: any Error) -> LocalAnswer {
        if let failure = error as? TreeFailure { return .failed(server.code(of: failure)) }
        return .failed(error is JuteError ? .marshallingError : .systemError)
    }

    // MARK: Znodes

    /// Answers one read of a `multiRead`, without its header.
    func answer(_ operation: OpCode, fields: RawSpan, setsWatch: Bool, into bytes: ByteBuilder) -> LocalAnswer {
        do {
            var reader = JuteReader(fields)
            var seenCount = 0
            return try read(
                operation, &reader, setsWatch: setsWatch, byteCountMax: .max, seenCount: &seenCount, into: bytes)
                ?? .failed(.marshallingError)
        } catch {
            return failure(error)
        }
    }

    /// Answers a read that can be sent on its own or inside a `multiRead`; nil for other operations.
    private func read(
        _ operation: OpCode, _ reader: inout JuteReader, setsWatch: Bool, byteCountMax: Int, seenCount: inout Int,
        into bytes: ByteBuilder
    ) throws -> LocalAnswer? {
        switch operation {
        case .getData: return try getData(&reader, setsWatch: setsWatch, into: bytes)
        case .exists:
            let request = try PathRequest(from: &reader, hasWatch: true)
            return try exists(request.path, setsWatch: request.wantsWatch && setsWatch, into: bytes)
        case .getChildren, .getChildren2, .filteredList, .filteredListWithData, .listRecursive:
            var copy = reader
            let request = try ZnodeRead(operation, from: &copy)
            let (identities, isTrial) = (encodedIdentities, byteCountMax < server.configuration.unreadReplyByteCountMax)
            seenCount += try tree.withLock {
                try ZnodeRead.answer(
                    operation, &reader, from: &$0, identities: identities.bytes, byteCountMax: byteCountMax,
                    nameByteCountMax: isTrial ? byteCountMax : .max, into: bytes)
            }
            if operation == .getChildren2 { presentConfig(at: request.path, in: bytes) }
            return request.wantsWatch && setsWatch ? watch(request.path, .child) : .body
        default: return nil
        }
    }

    private func withTree<Result>(
        _ body: (inout ZnodeTree, _ identities: RawSpan) throws(TreeFailure) -> Result
    ) throws(TreeFailure) -> Result {
        let identities = encodedIdentities
        return try tree.withLock { tree throws(TreeFailure) in try body(&tree, identities.bytes) }
    }

    @inline(__always)
    private func getData(_ reader: inout JuteReader, setsWatch: Bool, into bytes: ByteBuilder) throws -> LocalAnswer {
        let request = try PathRequest(from: &reader, hasWatch: true)
        try readData(request.path, into: bytes)
        return request.wantsWatch && setsWatch ? watch(request.path, .data) : .body
    }

    @inline(__always)
    private func readData(_ path: RawSpan, into bytes: ByteBuilder) throws(TreeFailure) {
        let (start, identities) = (bytes.count, encodedIdentities)
        let byteCount: Int
        do throws(TreeFailure) {
            byteCount = try tree.getData(path, identities: identities.bytes, into: bytes)
        } catch {
            guard error == .refused(.noNode), let features = features(at: path) else { throw error }
            bytes.append(juteBytes: features)
            var stat = Stat()
            stat.dataLength = Int32(features.count)
            return stat.encode(into: bytes)
        }
        if path.equals(KeeperFeatures.path) { isOfKeeperClient = true }
        if byteCount == 0 { presentConfig(at: path, in: bytes, dataOffset: start) }
    }

    /// Whether `readData` may synthesize the reply for this path instead of only reading the tree.
    @inline(__always)
    static func hasSyntheticReply(_ path: RawSpan) -> Bool {
        path.equals(KeeperFeatures.path) || path.equals(KeeperFeatures.versionPath) || path.equals("/zookeeper/config")
            || path.equals(ExtensionList.path) || path.equals(KeeperFeatures.requestSizePath)
    }

    /// If `path` is `/zookeeper/config` and no reconfiguration has stored a server list there yet, rewrites the reply
    /// in `bytes` to show the configured servers. The reply must end with the Stat of that znode.
    private func presentConfig(at path: RawSpan, in bytes: ByteBuilder, dataOffset: Int? = nil) {
        if path.equals("/zookeeper/config") { ConfigZnode(of: engine)?.present(in: bytes, dataOffset: dataOffset) }
    }

    /// The data of the virtual znode at `path` from which ClickHouse Keeper's clients read the feature flags or the API
    /// version. A real znode at the same path takes precedence. Returns nil for other paths, and until all servers
    /// support Keeper's operations. The list of Aviary's own extensions is served in the same way.
    private func features(at path: RawSpan) -> [UInt8]? {
        if path.equals(ExtensionList.path) { return server.extensions.data }
        if path.equals(KeeperFeatures.requestSizePath) {
            // The client applies it to reads too, so it must not be `jute.maxbuffer`.
            isOfKeeperClient = true
            return Array("\(max(server.configuration.frameByteCountMax, Self.keeperFrameByteCountMax))".utf8)
        }
        let isOfVersion = path.equals(KeeperFeatures.versionPath)
        guard isOfVersion || path.equals(KeeperFeatures.path), engine.begins(version: CommandVersion.second)
        else {
            return nil
        }
        isOfKeeperClient = true
        return isOfVersion ? KeeperFeatures.version : KeeperFeatures.flags
    }

    static func isWatchable(_ path: RawSpan) -> Bool { path.byteCount <= Limits.pathByteCountMax && !path.contains(0) }

    private func exists(_ path: RawSpan, setsWatch: Bool, into bytes: ByteBuilder) throws -> LocalAnswer {
        if !Self.isWatchable(path) { return .failed(.badArguments) }
        // `exists` sets its watch on a missing znode too, so that the client learns of its creation.
        let stat = try statIfThere(path)
        if setsWatch, watch(path, .data) == .tooManyWatches { return .tooManyWatches }
        guard let stat else { return .failed(.noNode) }
        stat.encode(into: bytes)
        presentConfig(at: path, in: bytes)
        return .body
    }

    private func statIfThere(_ path: RawSpan) throws(TreeFailure) -> Stat? {
        do throws(TreeFailure) {
            return try withTree { tree, identities throws(TreeFailure) in try tree.stat(path, identities: identities) }
        } catch {
            if error == .refused(.noNode) { return nil }
            let session = machine.session
            guard let stat = tree.withLock({ PriorityTicket.stat(at: path, of: session, in: &$0) }) else { throw error }
            return stat
        }
    }

    private func getACL(_ body: RawSpan, into bytes: ByteBuilder) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let path = try PathRequest(from: &reader, hasWatch: false).path
        try withTree { tree, identities throws(TreeFailure) in
            try tree.getACL(path, identities: identities, into: bytes)
        }
        presentConfig(at: path, in: bytes)
        return .body
    }

    private func getAllChildrenNumber(_ body: RawSpan, into bytes: ByteBuilder) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let path = try PathRequest(from: &reader, hasWatch: false).path
        let count = try withTree { tree, identities throws(TreeFailure) in
            try tree.countBelow(path, identities: identities)
        }
        bytes.append(bigEndian: Int32(clamping: count))
        return .body
    }

    private func childPage(_ request: ChildPageRequest, into bytes: ByteBuilder) throws -> LocalAnswer {
        try withTree { tree, identities throws(TreeFailure) in try ChildPage(request, identities: identities, &tree) }
            .encode(into: bytes)
        return .body
    }

    private func checkStat(_ body: RawSpan) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let request = try CheckStatRequest(from: &reader)
        try withTree { tree, identities throws(TreeFailure) in try tree.checkStat(request, identities: identities) }
        return .body
    }

    private func checkNotExists(_ body: RawSpan) throws -> LocalAnswer {
        var reader = JuteReader(body)
        let request = try DeleteRequest(from: &reader)
        try withTree { tree, identities throws(TreeFailure) in
            try tree.checkNotExists(request.path, version: request.version, identities: identities)
        }
        return .body
    }

    private func multiRead(_ body: RawSpan, byteCountMax: Int, into bytes: ByteBuilder) throws -> LocalAnswer {
        let multi = MultiRead(self, byteCountMax: byteCountMax)
        return try multi.answer(body, into: bytes, code: server.code) { operation, reader, seenCount in
            try read(
                operation, &reader, setsWatch: multi.isKeeper, byteCountMax: byteCountMax, seenCount: &seenCount,
                into: bytes)
        }
    }

    // MARK: This connection

    /// Appends the reply to `getEphemerals`: the paths that begin with the request's prefix.
    static func append(_ paths: OwnedPaths, matching request: RawSpan, to bytes: ByteBuilder) throws {
        var reader = JuteReader(request)
        let prefix = [UInt8](copying: try PathRequest(from: &reader, hasWatch: false).path)
        let matching = paths.filter { $0.starts(with: prefix) }
        bytes.append(juteVectorCount: matching.count)
        for path in matching { bytes.append(juteBytes: path) }
    }

    /// Lists the connection's identities. A digest identity shows only the user name.
    private func whoAmI(into bytes: ByteBuilder) -> LocalAnswer {
        let listed = identities.listed(addressText: address?.ipAddress ?? "")
        bytes.append(juteVectorCount: listed.count)
        for identity in listed {
            bytes.append(juteBytes: identity.scheme)
            bytes.append(juteBytes: identity.name)
        }
        return .body
    }
}

extension RawSpan {
    /// Whether one of the bytes is this one.
    fileprivate func contains(_ byte: UInt8) -> Bool { withUnsafeBytes { $0.contains(byte) } }
}

/// The outcome of a local request.
enum LocalAnswer: Equatable {
    /// Success. The reply's body, if any, is in the buffer that was passed in.
    case body
    case failed(ErrorCode)
    /// The connection exceeded its watch limit, and must be dropped.
    case tooManyWatches
}
