/// The reads that a ``ReadView`` and a ``WriteTransaction`` share. Code that takes `some ZnodeReader` runs in `read`,
/// `observe` and `write`.
public protocol ZnodeReader: Sendable {
    /// Returns the data of a znode, or nil if the znode does not exist.
    nonisolated(nonsending) func find(_ path: String) async throws(AviaryError) -> ZnodeValue?
    /// Like `find`, for several znodes. A client's reads share a round trip.
    nonisolated(nonsending) func find(_ paths: [String]) async throws(AviaryError) -> [ZnodeValue?]
    /// Returns the committed Stat of a znode, or nil if no such znode is committed.
    nonisolated(nonsending) func stat(_ path: String) async throws(AviaryError) -> NodeStat?
    /// Returns the names of a range of children, in the order of their UTF-8 bytes. The bounds are exclusive and need not
    /// exist. With `descending`, the list starts at the upper bound.
    nonisolated(nonsending) func childNames(
        of path: String, after: String?, before: String?, limit: Int, descending: Bool
    ) async throws(AviaryError) -> [String]
    /// Like `childNames`, with each child's data.
    nonisolated(nonsending) func childValues(
        of path: String, after: String?, before: String?, limit: Int, descending: Bool
    ) async throws(AviaryError) -> [ZnodeValue]
}

extension ZnodeReader {
    /// Returns the names of a range of children, in ascending order.
    ///
    /// - Throws: `AviaryError`: `noNode`.
    @_disfavoredOverload
    public nonisolated(nonsending) func childNames(
        of path: String, after: String? = nil, before: String? = nil, limit: Int = .max
    ) async throws(AviaryError) -> [String] {
        try await childNames(of: path, after: after, before: before, limit: limit, descending: false)
    }

    /// Returns the names of the first or last children.
    @_disfavoredOverload
    public nonisolated(nonsending) func childNames(
        of path: String, before: String? = nil, limit: Int = .max, descending: Bool
    ) async throws(AviaryError) -> [String] {
        try await childNames(of: path, after: nil, before: before, limit: limit, descending: descending)
    }

    /// Reads the znodes one after another.
    public nonisolated(nonsending) func find(_ paths: [String]) async throws(AviaryError) -> [ZnodeValue?] {
        var values: [ZnodeValue?] = []
        for path in paths { values.append(try await find(path)) }
        return values
    }

    /// Like `childNames`, with each child's data.
    ///
    /// - Throws: `AviaryError`: `noNode`; `notAuthorized` if a client may not read one of the children.
    public nonisolated(nonsending) func childValues(
        of path: String, after: String? = nil, before: String? = nil, limit: Int = .max, descending: Bool = false
    ) async throws(AviaryError) -> [ZnodeValue] {
        let names = try await childNames(of: path, after: after, before: before, limit: limit, descending: descending)
        return try await find(names.map(path.appendingName)).compactMap { $0 }
    }
}

/// The path and the data of a znode.
public struct ZnodeValue: Hashable, Sendable {
    /// The full path.
    public var path: String
    /// The data, or nil if it is null.
    public var data: [UInt8]?

    /// Creates a value.
    public init(path: String, data: [UInt8]?) { (self.path, self.data) = (path, data) }

    /// The last component of the path.
    public var name: String { path.lastName }

    /// The data as text, or nil if the data is null or is not valid UTF-8.
    public var text: String? { data.flatMap { String(validating: $0, as: UTF8.self) } }

    /// Decodes the data as JSON.
    ///
    /// - Throws: the decoder's error, whose description names the znode.
    public func decoded<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try DataOrigin(path).decode(type, from: data)
    }
}
