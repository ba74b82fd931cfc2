internal import FoundationEssentials

// MARK: Creating missing znodes

extension CoordinationStore {
    /// Creates a znode and, if `withParents` is true, its missing ancestors. The ancestors are persistent and empty,
    /// and have the open ACL.
    ///
    /// - Throws: the same errors as `create`.
    @discardableResult
    public func create(
        _ path: String, _ data: [UInt8]? = [], mode: NodeMode = .persistent, access: [AccessRule] = [.open],
        withParents: Bool
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        while true {
            do throws(AviaryError) {
                return try await create(path, data, mode: mode, access: access)
            } catch {
                guard withParents, error.code == .noNode, let parent = path.parentPath else { throw error }
                // Another writer may delete the ancestors again, so retry in a loop.
                try await createIfMissing(parent)
            }
        }
    }

    /// Creates a znode that holds UTF-8 text.
    ///
    /// - Throws: the same errors as `create`.
    @discardableResult
    public func create(
        _ path: String, _ text: String, mode: NodeMode = .persistent, withParents: Bool = false
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await create(path, Array(text.utf8), mode: mode, withParents: withParents)
    }

    /// Creates a znode and its ancestors if they do not exist. Existing znodes are left unchanged.
    ///
    /// - Returns: whether the znode was created.
    /// - Throws: the same errors as `create`.
    @discardableResult
    public func createIfMissing(_ path: String, _ data: [UInt8]? = []) async throws(AviaryError) -> Bool {
        // Checking for the znode first avoids a write. Do so only if reads cannot be stale, because a stale read could
        // show a znode that was already deleted through another replica.
        if !readsMayBeStale, try await existsUnvalidated(path) { return false }
        do throws(AviaryError) {
            try await create(path, data, withParents: true)
            return true
        } catch {
            if error.code == .nodeExists { return false }
            throw error
        }
    }

    /// Sets the data of a znode, creating the znode and its ancestors if necessary.
    ///
    /// - Throws: the errors of `set` and `create`.
    public func put(_ path: String, _ data: [UInt8]?) async throws(AviaryError) {
        while true {
            do throws(AviaryError) {
                try await set(path, data, version: nil)
                return
            } catch {
                guard error.code == .noNode else { throw error }
            }
            if try await createIfMissing(path, data) { return }
        }
    }

    /// Sets the data of a znode to UTF-8 text, creating the znode and its ancestors if necessary.
    ///
    /// - Throws: the errors of `set` and `create`.
    public func put(_ path: String, _ text: String) async throws(AviaryError) {
        try await put(path, Array(text.utf8))
    }

    /// Sets the data of a znode to UTF-8 text if its version matches. A nil `version` matches any version.
    ///
    /// - Throws: the same errors as `set`.
    @discardableResult
    public func set(_ path: String, _ text: String, version: Int32? = nil) async throws(AviaryError) -> NodeStat {
        try await set(path, Array(text.utf8), version: version)
    }
}

// MARK: Trees

extension CoordinationStore {
    /// Deletes a znode and its descendants. The deletion is not atomic, so readers may see a partial subtree.
    ///
    /// - Returns: the number of znodes deleted, which is 0 if the znode did not exist.
    /// - Throws: the errors of `delete`; `notEmpty` if other writers create znodes faster than this call deletes them.
    @discardableResult
    public func deleteTree(_ path: String) async throws(AviaryError) -> Int {
        if readsMayBeStale { try await sync() }
        return try await deleteAll(path)
    }

    private func deleteAll(_ path: String) async throws(AviaryError) -> Int {
        var count = 0
        for isLastTry in [false, false, false, true] {
            do throws(AviaryError) {
                try await delete(path, version: nil)
                return count + 1
            } catch {
                if error.code == .noNode { return count }
                if error.code != .notEmpty || isLastTry { throw error }
            }
            count += try await deleteChildren(of: path)
        }
        return count
    }

    private func deleteChildren(of path: String) async throws(AviaryError) -> Int {
        var count = 0
        while true {
            let names: [String]
            do throws(AviaryError) {
                names = try await OpenAttempt.ignoring { () throws(AviaryError) in
                    try await childNames(of: path, limit: 1_000)
                }
            } catch {
                if error.code == .noNode { return count }
                throw error
            }
            if names.isEmpty { return count }
            let former = count
            var transaction = Transaction()
            for name in names { transaction.delete(path.appendingName(name)) }
            do throws(AviaryError) {
                count += try await commit(transaction).count
            } catch {
                guard error.code == .noNode || error.code == .notEmpty else { throw error }
                // Deleting the children in one transaction failed, because some have children of their own or another
                // writer is changing the subtree. Delete them recursively, one by one.
                for name in names { count += try await deleteAll(path.appendingName(name)) }
            }
            if count == former { return count }
        }
    }
}

// MARK: Read-modify-write

extension CoordinationStore {
    /// Reads, modifies and writes the data of a znode without losing concurrent updates.
    ///
    /// ```swift
    /// try await store.update("/visits") { data in data.append(1) }
    /// ```
    ///
    /// Updates of one path through the same store object are serialized, so they do not conflict. If another writer
    /// changes the znode first, the call retries with the new data.
    ///
    /// - Parameters:
    ///   - path: the path of an existing znode.
    ///   - change: modifies the data. It may be called more than once.
    /// - Returns: the data that was written.
    /// - Throws: the error that `change` throws, in which case nothing was written; or the errors of `get` and `set`.
    @discardableResult
    public nonisolated(nonsending) func update(
        _ path: String, _ change: (inout [UInt8]) throws -> Void
    ) async throws -> [UInt8] {
        let turn = try await KeyedLock.forUpdates.take("\(UInt(bitPattern: ObjectIdentifier(self))) \(path)")
        defer { turn.end() }
        var waitMilliseconds = 1
        var generator = SystemRandomNumberGenerator()
        while true {
            let node = try await getUnvalidated(path)
            var data = node.data ?? []
            try change(&data)
            do throws(AviaryError) {
                try await set(path, data, version: node.stat.version)
                return data
            } catch {
                guard error.code == .badVersion else { throw error }
                if readsMayBeStale { try await sync() }
                // Back off with jitter, so that competing programs retry at different times.
                try? await Task.sleep(for: .milliseconds(Int.random(in: 0...waitMilliseconds, using: &generator)))
                if Task.isCancelled || CallLimit.isOver { throw CallLimit.error(path.short) }
                waitMilliseconds = min(waitMilliseconds * 2, 256)
            }
        }
    }
}

// MARK: Text and JSON

extension Znode {
    /// The data as text, or nil if the data is null or is not valid UTF-8.
    public var text: String? { data.flatMap { String(validating: $0, as: UTF8.self) } }

    /// Decodes the data as JSON.
    ///
    /// - Throws: the decoder's error, whose description names the znode.
    public func decoded<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try origin.decode(type, from: data)
    }
}

extension CoordinationStore {
    /// Reads a znode and decodes its data as JSON.
    ///
    /// - Throws: the errors of `get`, or the decoder's error.
    public func get<Value: Decodable>(_ path: String, json type: Value.Type) async throws -> Value {
        try await get(path).decoded(type)
    }

    /// Stores a value in a znode as JSON, creating the znode and its ancestors if necessary. See `put`.
    ///
    /// - Throws: the errors of `put`, or the encoder's error.
    public func put(_ path: String, json value: some Encodable & Sendable) async throws {
        try await put(path, Array(try JSONEncoder().encode(value)))
    }

    /// Reads, modifies and writes a JSON value without losing concurrent updates. See `update`.
    @discardableResult
    public nonisolated(nonsending) func update<Value: Codable>(
        _ path: String, json type: Value.Type, _ change: (inout Value) throws -> Void
    ) async throws -> Value {
        var written: Value?
        let data = try await update(path) { data in
            var value = try DataOrigin(path).decode(type, from: data)
            try change(&value)
            data = Array(try JSONEncoder().encode(value))
            written = value
        }
        return try written ?? DataOrigin(path).decode(type, from: data)
    }
}
