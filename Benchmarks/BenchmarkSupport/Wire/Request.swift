/// An encoded request, and the reply that it must get.
struct Request {
    /// The opcodes that are not an `Operation`.
    enum Code: Int32 {
        case getACL = 6
        case setACL = 7
        case getChildren2 = 12
        case check = 13
        case create2 = 15
        case checkWatches = 17
        case removeWatches = 18
        case createContainer = 19
        case createTTL = 21
        case multiRead = 22
        case auth = 100
        case setWatches = 101
        case getEphemerals = 103
        case getAllChildrenNumber = 104
        case addWatch = 106
        case whoAmI = 107
    }

    /// The sender replaces the xid, unless it is negative.
    let frame: [UInt8]
    /// The first integer of the reply's body, such as the number of children or the length of a value.
    var first: Int?
    /// The reply's error code. Nil accepts both success and a missing znode.
    var error: Int32? = 0

    /// The name of a numbered child, which has 11 bytes.
    static func name(_ number: Int) -> String { "n" + String(10_000_000_000 + number).dropFirst() }

    /// Lists with `getChildren2`, as Curator does. ZooKeeper caches its reply, but not that of `getChildren`.
    static func list(_ path: String, watches: Bool = false, first: Int? = nil) -> Request {
        Request(.getChildren2, path, first: first) { $0.append((watches ? 1 : 0) as UInt8) }
    }

    /// Returns a multi that creates, sets or deletes empty numbered children.
    static func multi(_ operation: Operation, _ numbers: Range<Int>, in parent: String, mode: CreateMode = .persistent)
        -> Request
    {
        var path = Array("\(parent)/\(name(0))".utf8)
        var frame = FrameBuilder(operation: Operation.multi.rawValue, xid: 1)
        for number in numbers {
            let digits = DecimalDigits.eight(UInt32(number)).littleEndian
            path.withUnsafeMutableBytes { $0.storeBytes(of: digits, toByteOffset: $0.count - 8, as: UInt64.self) }
            frame.appendMultiHeader(operation)
            frame.appendBody(operation, path: path[...], value: [], mode: mode)
        }
        frame.appendMultiHeader(nil)
        return Request(frame: frame.finished(), first: Int(operation.rawValue))
    }

    /// Like `multi`, for the first `count` children, a thousand at a time.
    static func multis(_ operation: Operation, _ count: Int, in parent: String, mode: CreateMode = .persistent)
        -> [Request]
    {
        stride(from: 0, to: count, by: 1000).map {
            multi(operation, $0..<min(count, $0 + 1000), in: parent, mode: mode)
        }
    }

    /// Authenticates with `user:password`.
    static func login(_ credentials: String) -> Request {
        Request(.auth, xid: SessionFrames.authXid) { frame in
            frame.append(0 as Int32)
            for text in ["digest", credentials] { frame.append(buffer: Array(text.utf8)) }
        }
    }

    /// Encodes the paths for `setWatches`.
    static func watchLists(data: [String], children: [String] = []) -> ArraySlice<UInt8> {
        var lists = FrameBuilder()
        for paths in [data, [], children] {
            lists.append(Int32(paths.count))
            for path in paths { lists.append(buffer: Array(path.utf8)) }
        }
        return lists.body
    }

    static func setWatches(_ lists: ArraySlice<UInt8>, after zxid: Int64) -> Request {
        Request(.setWatches, xid: -8) {
            $0.append(zxid)
            $0.append(raw: lists)
        }
    }

    /// Throws unless this is the expected reply.
    func check(_ reply: Reply) throws {
        let found = reply.number(Int32.self, at: 0).map { Int($0) }
        guard error.map({ reply.error == $0 }) ?? (reply.error == 0 || reply.error == ErrorNumber.noNode) else {
            if reply.error != 0 { throw ErrorNumber.refusal(of: name, reply.error) }
            throw wrong("expected error \(error ?? 0), got none")
        }
        if let first, reply.error == 0, found != first {
            throw wrong("expected the count or type \(first), got \(found ?? 0)")
        }
    }

    private var name: String { "opcode \(ReplyLayout.int32(frame, 8))" }

    private func wrong(_ text: String) -> BenchmarkError { BenchmarkError("wrong reply to \(name): \(text)") }
}

extension Request {
    init(
        _ operation: Operation, _ path: String, value: [UInt8] = [], mode: CreateMode = .persistent,
        watches: Bool = false, first: Int? = nil, error: Int32? = 0
    ) {
        var frame = FrameBuilder(operation: operation.rawValue)
        frame.appendBody(operation, path: ArraySlice(path.utf8), value: value[...], watches: watches, mode: mode)
        self.init(frame: frame.finished(), first: first, error: error)
    }

    /// - Parameter encode: appends the fields after the path.
    init(
        _ code: Code, _ path: String? = nil, xid: Int32 = 0, first: Int? = nil,
        encode: (inout FrameBuilder) -> Void = { _ in }
    ) {
        var frame = FrameBuilder(operation: code.rawValue, xid: xid)
        if let path { frame.append(buffer: Array(path.utf8)) }
        encode(&frame)
        self.init(frame: frame.finished(), first: first)
    }
}

/// The type of a watch event.
enum WatchEvent: Int32 {
    case deleted = 2
    case dataChanged, childrenChanged

    /// Returns the body of the notification to a connected client.
    func body(_ path: String) -> [UInt8] {
        var event = FrameBuilder()
        event.append(rawValue)
        event.append(3 as Int32)
        event.append(buffer: Array(path.utf8))
        return Array(event.body)
    }
}
