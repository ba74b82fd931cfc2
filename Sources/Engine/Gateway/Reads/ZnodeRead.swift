internal import CoreTypes
internal import ZnodeTree
internal import ZooKeeperWire

/// The parts of a read request that decide its cost and its watch. Such a read is sent alone or inside a `multiRead`.
struct ZnodeRead: ~Escapable {
    let operation: OpCode
    let path: RawSpan
    let wantsWatch: Bool
    /// Whether the read needs only the names of a znode's children.
    private(set) var isNameList = false

    /// Consumes the request.
    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    init(_ operation: OpCode, from reader: inout JuteReader) throws {
        self.operation = operation
        switch operation {
        case .getData, .exists, .getChildren, .getChildren2, .getAllChildrenNumber:
            let request = try PathRequest(from: &reader, hasWatch: operation != .getAllChildrenNumber)
            path = request.path
            wantsWatch = request.wantsWatch
            isNameList = operation == .getChildren || operation == .getChildren2
        case .filteredList, .filteredListWithData:
            let request = try ListRequest(from: &reader, hasData: operation == .filteredListWithData)
            path = request.path
            wantsWatch = request.wantsWatch
            isNameList = operation == .filteredList && request.filter == .all
        case .listRecursive:
            path = try PathNumberRequest(from: &reader).path
            wantsWatch = false
        default: throw TreeFailure.refused(.marshallingError)
        }
    }

    var isList: Bool { operation != .getData && operation != .exists }
    var isRecursive: Bool { operation == .listRecursive || operation == .getAllChildrenNumber }

    /// Whether the connection answers the read in a special way, instead of only reading the tree.
    var isSpecial: Bool {
        if isList { return operation == .getChildren2 && path.equals("/zookeeper/config") }
        return LocalReads.hasSyntheticReply(path) || operation == .exists && !LocalReads.isWatchable(path)
    }

    /// Whether any request may set a watch.
    static func maySetWatch(_ operation: OpCode, _ body: RawSpan) -> Bool {
        if operation == .setWatches || operation == .setWatches2 || operation == .addWatch { return true }
        var wantsWatch = false
        forEach(in: operation, body) { read, _ in wantsWatch = wantsWatch || read.wantsWatch }
        return wantsWatch
    }

    /// Calls `body` with a single read, or with each read of a `multiRead` up to the first malformed one.
    ///
    /// - Parameter body: also gets the offset of the read's fields.
    static func forEach(in operation: OpCode, _ bytes: RawSpan, _ body: (borrowing ZnodeRead, _ offset: Int) -> Void) {
        guard operation == .multiRead else {
            var reader = JuteReader(bytes)
            if let read = try? ZnodeRead(operation, from: &reader) { body(read, 0) }
            return
        }
        var operations = RequestOperations(operation, body: bytes)
        while let next = operations.next() {
            var reader = JuteReader(bytes.extracting(next.fields))
            if let read = try? ZnodeRead(next.code, from: &reader) { body(read, next.fields.lowerBound) }
        }
    }

    /// Consumes a request and appends the body of its reply. Sets no watch.
    ///
    /// - Returns: the number of znodes that count against the limit of a `multiRead`.
    @_lifetime(reader: copy reader)
    static func answer(
        _ operation: OpCode, _ reader: inout JuteReader, from tree: inout ZnodeTree, identities: RawSpan,
        byteCountMax: Int, nameByteCountMax: Int = .max, into bytes: ByteBuilder
    ) throws -> Int {
        if operation == .filteredList || operation == .filteredListWithData {
            let hasData = operation == .filteredListWithData
            let request = try ListRequest(from: &reader, hasData: hasData)
            let count = try tree.list(
                request, hasData: hasData, identities: identities, byteCountMax: byteCountMax,
                nameByteCountMax: nameByteCountMax, into: bytes)
            // Listing all names needs no lookups, and the size of the reply bounds its cost, as with `getChildren`.
            return request.filter != .all || request.wantsStats || request.wantsData ? count : 0
        }
        if operation == .listRecursive {
            let request = try PathNumberRequest(from: &reader)
            return try tree.listRecursive(
                request.path, countMax: Int(UInt32(bitPattern: request.number)), identities: identities,
                byteCountMax: byteCountMax, into: bytes)
        }
        let path = try ZnodeRead(operation, from: &reader).path
        switch operation {
        case .getData: try tree.getData(path, identities: identities, into: bytes)
        case .exists: try tree.stat(path, identities: identities).encode(into: bytes)
        case .getAllChildrenNumber:
            bytes.append(bigEndian: Int32(clamping: try tree.countBelow(path, identities: identities)))
        default:
            try tree.getChildren(
                path, identities: identities, withStat: operation == .getChildren2, nameByteCountMax: nameByteCountMax,
                into: bytes)
        }
        return 0
    }
}
