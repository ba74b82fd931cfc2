/// Builds etcd requests and validates their responses. Field numbers come from etcd's `rpc.proto`.
///
/// Keys and values are identical to the paths and values sent to the other servers.
struct EtcdMessages {
    static let range = "/etcdserverpb.KV/Range"
    static let put = "/etcdserverpb.KV/Put"
    static let delete = "/etcdserverpb.KV/DeleteRange"
    static let transaction = "/etcdserverpb.KV/Txn"
    static let status = "/etcdserverpb.Maintenance/Status"
    /// The field that lets a member answer a range request from its own copy.
    static let serializable: [UInt8] = [7 << 3, 1]

    private let paths: PathComposer
    private let template: [UInt8]

    init(_ keySpace: KeySpace, valueByteCount: Int) {
        paths = PathComposer(keySpace)
        template = LoadPlan.value(byteCount: valueByteCount)
    }

    /// Returns a single-key range request, which is linearizable by default, or a put request.
    func request(key: Int, isRead: Bool) -> [UInt8] {
        Self.request(paths.path(key).utf8, value: isRead ? nil : value(key)[...])
    }

    /// Returns a put request, or without a value the range or delete request for one key.
    static func request(_ key: some Collection<UInt8>, value: ArraySlice<UInt8>? = nil) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(64)
        ProtobufMessage.append(field: 1, key, to: &bytes)
        if let value { ProtobufMessage.append(field: 2, value, to: &bytes) }
        return bytes
    }

    /// Validates a response and returns its revision.
    ///
    /// - Parameter known: the highest revision seen from any server when the request was sent.
    func check(_ answer: ProtobufMessage, key: Int, isRead: Bool, known: UInt64) throws -> UInt64 {
        func wrong(_ what: String) -> BenchmarkError {
            BenchmarkError("wrong reply: \(isRead ? "get" : "set") \(paths.path(key)): the reply \(what)")
        }
        let revision = try answer.part(1).number(3)
        guard isRead ? revision >= known : revision > known else {
            throw wrong("has revision \(revision) after \(known): the revision did not advance as required")
        }
        guard isRead else { return revision }
        let pair = try answer.part(2)
        guard try pair.part(1).bytes.elementsEqual(paths.path(key).utf8) else { throw wrong("lacks the requested key") }
        guard try pair.part(5).bytes == value(key)[...] else {
            throw wrong("has a value that differs from the one written")
        }
        return revision
    }

    /// Returns the member's state from a `status` response, using the state names of `mntr`.
    static func state(_ answer: ProtobufMessage) throws -> String {
        let (member, leader) = (try answer.part(1).number(2), try answer.number(4))
        return leader == 0 ? "looking" : leader == member ? "leader" : "follower"
    }

    private func value(_ key: Int) -> [UInt8] {
        guard template.count >= 8 else { return template }
        var value = template
        let digits = DecimalDigits.eight(UInt32(key)).littleEndian
        value.withUnsafeMutableBytes { $0.storeBytes(of: digits, as: UInt64.self) }
        return value
    }
}
