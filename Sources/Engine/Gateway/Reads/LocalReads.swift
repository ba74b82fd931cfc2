internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Answers a connection's requests from the local copy of the tree.
final class LocalReads {
    private let gateway: WireGateway
    private let engine: ReplicaEngine
    let tree: SharedTree
    /// The connection's identities, in the encoding of `Identities`.
    let identities: ByteBuilder
    var session = SessionID.none
    let watches: ConnectionWatches
    var views = ConnectionViews()
    /// The client has read ClickHouse Keeper's feature flags or API version.
    @safe @exclusivity(unchecked) private(set) var isOfKeeperClient = false
    /// Whether the client has asked for Keeper's features, even in vain.
    private(set) var neverResumes = false
    /// The approximate number of znodes that lists have visited since the connection last took input.
    @safe @exclusivity(unchecked) var visitedCount = 0

    init(_ gateway: WireGateway, identities: ByteBuilder) {
        (self.gateway, engine, tree, self.identities) = (gateway, gateway.engine, gateway.engine.shared, identities)
        watches = ConnectionWatches(gateway)
    }

    /// Executes a request that no longer has to wait, and appends its reply to the connection's output.
    func execute(_ operation: OpCode, xid: Int32, body: RawSpan, receivedAt: Int64, on connection: Connection) {
        guard !connection.intake.isClosed || operation == .administer else { return }
        // Computed, so that no copy keeps the connection retained throughout.
        var request: LocalRequest {
            LocalRequest(operation: operation, xid: xid, receivedAt: receivedAt, connection: connection)
        }
        if operation == .getData { return getData(request, body: body) }
        if operation.mayBeLargeRead, request.startIfLarge(body) || CachedListReply.send(request, body: body) { return }
        let (scratch, byteCountMax) = (gateway.scratch, gateway.settings.unreadReplyByteCountMax)
        scratch.removeAll()
        // A read of many values or long names leaves this thread once its reply grows, which shows only as it runs.
        let firstMax = operation.mayHaveLargeReply ? min(byteCountMax, Self.immediateByteCountMax) : byteCountMax
        let wasOfKeeperClient = isOfKeeperClient
        var result = answer(operation, body: body, byteCountMax: firstMax, into: scratch, connection)
        if firstMax < byteCountMax, result == .tooLarge {
            isOfKeeperClient = wasOfKeeperClient
            if request.startJob(body) { return }
            scratch.removeAll()
            result = answer(operation, body: body, byteCountMax: byteCountMax, into: scratch, connection)
        }
        request.reply(result, body: scratch.bytes)
    }

    private static let immediateByteCountMax = 8 << 20

    /// Encodes the reply directly into the output, without a copy. Nothing else may append to the output meanwhile.
    private func getData(_ request: LocalRequest, body: RawSpan) {
        let output = request.connection.output
        let (start, zxid) = (output.count, engine.appliedWireZxid)
        output.append(replyTo: request.xid, zxid: zxid, error: .ok, bodyByteCount: 0)
        let answer: LocalAnswer
        do {
            var reader = JuteReader(body)
            answer = try getData(&reader, setsWatch: true, into: output)
        } catch {
            answer = failure(error)
        }
        guard case .body = answer else {
            output.truncate(to: start)
            return request.reply(answer, body: RawSpan())
        }
        request.connection.replied(
            .getData, xid: request.xid, zxid: zxid, bodyByteCount: output.endReply(at: start),
            receivedAt: request.receivedAt)
    }

    private func answer(
        _ operation: OpCode, body: RawSpan, byteCountMax: Int, into bytes: ByteBuilder, _ connection: Connection
    ) -> LocalAnswer {
        do {
            var reader = JuteReader(body)
            var seenCount = 0
            let answer = try read(
                operation, &reader, setsWatch: true, byteCountMax: byteCountMax, seenCount: &seenCount, into: bytes)
            if let answer { return answer }
            // A page may also skip many deleted children, which its size does not show.
            if operation == .childPage || operation == .viewChildren || operation == .viewValues {
                visitedCount += ChildPageRequest.countMax
            }
            switch operation {
            case .ping: return .body
            case .sasl:
                // The buffered body of a SASL step is already its reply.
                bytes.append(body)
                return .body
            case .sync:
                let request = try PathRequest(from: &reader, hasWatch: false)
                bytes.append(juteString: request.path)
                return .body
            case .getACL: return try getACL(body, into: bytes)
            case .multiRead: return try multiRead(body, byteCountMax: byteCountMax, into: bytes)
            case .getEphemerals:
                try Self.append(tree.withLock { $0.ephemerals(of: session) }, matching: body, to: bytes)
                return .body
            case .getAllChildrenNumber: return try getAllChildrenNumber(body, into: bytes)
            case .checkNotExists: return try checkNotExists(body)
            case .checkStat: return try checkStat(body)
            case .administer:
                let error = try gateway.host.administer(body, from: connection, into: bytes)
                return error == .ok ? .body : .failed(error)
            case .childPage: return try childPage(ChildPageRequest(from: &reader), into: bytes)
            case .whoAmI: return whoAmI(connection, into: bytes)
            case .openView, .closeView, .viewZnode, .viewChildren, .viewValues:
                let identities = identities
                try views.answer(operation, body, identities: identities.bytes, gateway, into: bytes)
                return .body
            case .setWatches, .setWatches2:
                return try watches.restore(body, hasPersistent: operation == .setWatches2, of: connection)
            case .addWatch: return try watches.add(request: body, into: bytes)
            case .checkWatches, .removeWatches: return try watches.check(body, removes: operation == .removeWatches)
            default: return .failed(.unimplemented)
            }
        } catch {
            return failure(error)
        }
    }

    /// Maps any failure to an error reply: a malformed request, a refusal by the tree, or a store fault.
    private func failure(_ error: any Error) -> LocalAnswer {
        if let failure = error as? TreeFailure {
            return failure == .replyTooLarge ? .tooLarge : .failed(gateway.code(of: failure))
        }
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
            let (identities, isTrial) = (identities, byteCountMax < gateway.settings.unreadReplyByteCountMax)
            seenCount += try tree.withLock {
                try ZnodeRead.answer(
                    operation, &reader, from: &$0, identities: identities.bytes, byteCountMax: byteCountMax,
                    nameByteCountMax: isTrial ? byteCountMax : .max, into: bytes)
            }
            if operation == .getChildren2 { presentConfig(at: request.path, in: bytes) }
            return request.wantsWatch && setsWatch ? watches.add(request.path, .child) : .body
        default: return nil
        }
    }

    private func withTree<Result>(
        _ body: (inout ZnodeTree, _ identities: RawSpan) throws(TreeFailure) -> Result
    ) throws(TreeFailure) -> Result {
        let identities = identities
        return try tree.withLock { tree throws(TreeFailure) in try body(&tree, identities.bytes) }
    }

    @inline(__always)
    private func getData(_ reader: inout JuteReader, setsWatch: Bool, into bytes: ByteBuilder) throws -> LocalAnswer {
        let request = try PathRequest(from: &reader, hasWatch: true)
        try readData(request.path, into: bytes)
        return request.wantsWatch && setsWatch ? watches.add(request.path, .data) : .body
    }

    @inline(__always)
    private func readData(_ path: RawSpan, into bytes: ByteBuilder) throws(TreeFailure) {
        let (start, identities) = (bytes.count, identities)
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
        if path.equals(ExtensionList.path) { return extensions.data }
        if path.equals(KeeperFeatures.requestSizePath) {
            // The client applies it to reads too, so it must not be `jute.maxbuffer`.
            isOfKeeperClient = true
            return Array("\(gateway.settings.keeperFrameByteCountMax)".utf8)
        }
        let isOfVersion = path.equals(KeeperFeatures.versionPath)
        if isOfVersion || path.equals(KeeperFeatures.path) { neverResumes = true }
        guard isOfVersion || path.equals(KeeperFeatures.path), engine.executes(commandVersion: CommandVersion.quotas)
        else {
            return nil
        }
        isOfKeeperClient = true
        return isOfVersion ? KeeperFeatures.version : KeeperFeatures.flags
    }

    /// The extensions of the client protocol that this server supports now.
    private var extensions: ExtensionList {
        let feed: [OpCode] = engine.journal?.options.keepsChanges == true ? [.changePage] : []
        return ExtensionList(
            [.administer, .childPage] + feed + [.openView, .closeView, .viewZnode, .viewChildren, .viewValues])
    }

    static func isWatchable(_ path: RawSpan) -> Bool { path.byteCount <= Limits.pathByteCountMax && !path.contains(0) }

    private func exists(_ path: RawSpan, setsWatch: Bool, into bytes: ByteBuilder) throws -> LocalAnswer {
        if !Self.isWatchable(path) { return .failed(.badArguments) }
        // `exists` sets its watch on a missing znode too, so that the client learns of its creation.
        let stat = try statIfThere(path)
        if setsWatch, watches.add(path, .data) == .tooManyWatches { return .tooManyWatches }
        guard let stat else { return .failed(.noNode) }
        stat.encode(into: bytes)
        presentConfig(at: path, in: bytes)
        return .body
    }

    private func statIfThere(_ path: RawSpan) throws(TreeFailure) -> Stat? {
        do throws(TreeFailure) {
            return try withTree { tree, identities throws(TreeFailure) in try tree.stat(path, identities: identities) }
        } catch {
            guard error == .refused(.noNode) else { throw error }
            return nil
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
        let multi = MultiRead(isKeeper: isOfKeeperClient, byteCountMax: byteCountMax)
        return try multi.answer(body, into: bytes, code: gateway.code) { operation, reader, seenCount in
            try read(
                operation, &reader, setsWatch: multi.isKeeper, byteCountMax: byteCountMax, seenCount: &seenCount,
                into: bytes)
        }
    }

    // MARK: Cost

    func isLarge(_ operation: OpCode, _ body: RawSpan) -> Bool {
        operation == .changePage || cost(of: operation, body) > gateway.settings.smallReadCostMax
    }

    /// The approximate size of the reply to a request, unless its znode changes meanwhile; nil if it may be large.
    func replyByteCount(_ operation: OpCode, _ body: RawSpan) -> Int? {
        let isList: Bool
        switch operation {
        case .getChildren, .getChildren2, .filteredList: isList = true
        case .getData, .viewZnode: isList = false
        case .getAllChildrenNumber: return 0
        default: return operation.mayBeLargeRead || operation == .childPage ? nil : 0
        }
        var reader = JuteReader(body)
        guard let path = try? reader.requiredString() else { return 0 }
        let stat = tree.withLock { (try? $0.znode(at: path))?.stat }
        return stat.map { isList ? 64 * Int($0.numChildren) : Int($0.dataLength) } ?? 0
    }

    /// Whether a read must wait for the clean-up after a session with very many ephemerals.
    func awaitsCleanup(_ operation: OpCode, _ body: RawSpan) -> Bool {
        let list: ListAccess
        switch operation {
        case .viewChildren, .viewValues: list = .page
        case .getChildren, .getChildren2, .filteredList, .filteredListWithData: list = .directory
        case .multiRead, .listRecursive, .getAllChildrenNumber: list = .subtree
        default: return false
        }
        var reader = JuteReader(body)
        guard let path = list == .subtree ? RawSpan() : try? reader.requiredString() else { return false }
        return engine.shouldPostpone(list, of: path) && (list == .page || isLarge(operation, body))
    }

    /// Estimates the number of znodes that a request visits.
    func cost(of operation: OpCode, _ body: RawSpan) -> Int {
        if operation == .getEphemerals { return tree.withLock { ScanCost.ofEphemerals(of: session, $0) } }
        var cost = 0
        ZnodeRead.forEach(in: operation, body) { read, _ in
            cost += 1
            guard read.isList, !read.isSpecial, cost <= ScanCost.smallMax else { return }
            let (path, isRecursive, isNameList) = (read.path, read.isRecursive, read.isNameList)
            cost += tree.withLock {
                isNameList ? ScanCost.ofNames(path, &$0) : ScanCost.ofListing(path, isRecursive: isRecursive, &$0)
            }
        }
        return cost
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
    private func whoAmI(_ connection: Connection, into bytes: ByteBuilder) -> LocalAnswer {
        let listed = connection.identities.listed(addressText: connection.address.ip)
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
    fileprivate func contains(_ byte: UInt8) -> Bool { unsafe withUnsafeBytes { unsafe $0.contains(byte) } }
}

/// The outcome of a local request.
enum LocalAnswer: Equatable {
    /// Success. The reply's body, if any, is in the buffer that was passed in.
    case body
    case failed(ErrorCode)
    /// The reply would exceed the limit of this attempt. If no other may follow, the client gets `badArguments`.
    case tooLarge
    /// The connection exceeded its watch limit, and must be dropped.
    case tooManyWatches
}
