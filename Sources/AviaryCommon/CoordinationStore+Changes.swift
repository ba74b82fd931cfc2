internal import FoundationEssentials

// MARK: What may be missing

extension CoordinationStore {
    /// Creates a znode, and those above it that are missing: these stay, are empty, and are open to everybody.
    ///
    /// - Throws: as `create`.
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
                // Somebody may delete them again before the next try.
                try await createIfMissing(parent)
            }
        }
    }

    /// Creates a znode that holds text.
    ///
    /// - Throws: as `create`.
    @discardableResult
    public func create(
        _ path: String, _ text: String, mode: NodeMode = .persistent, withParents: Bool = false
    ) async throws(AviaryError) -> (path: String, stat: NodeStat) {
        try await create(path, Array(text.utf8), mode: mode, withParents: withParents)
    }

    /// Lets there be a znode, and those above it. What is there already stays as it is.
    ///
    /// - Returns: whether it was missing.
    /// - Throws: as `create`.
    @discardableResult
    public func createIfMissing(_ path: String, _ data: [UInt8]? = []) async throws(AviaryError) -> Bool {
        // What is here still may be deleted elsewhere.
        if !readsMayBeOld, try await exists(path) != nil { return false }
        do throws(AviaryError) {
            try await create(path, data, withParents: true)
            return true
        } catch {
            if error.code == .nodeExists { return false }
            throw error
        }
    }

    /// Sets the data of a znode, which is created, with those above it, if it is missing.
    ///
    /// - Throws: as `set` and `create`.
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

    /// Sets the data of a znode to text, and creates what is missing.
    ///
    /// - Throws: as `set` and `create`.
    public func put(_ path: String, _ text: String) async throws(AviaryError) {
        try await put(path, Array(text.utf8))
    }

    /// Sets the data of a znode to text, if it has the given version; nil for any.
    ///
    /// - Throws: as `set`.
    @discardableResult
    public func set(_ path: String, _ text: String, version: Int32? = nil) async throws(AviaryError) -> NodeStat {
        try await set(path, Array(text.utf8), version: version)
    }
}

// MARK: Trees

extension CoordinationStore {
    /// Deletes a znode and everything below it. Not in one step: others may see parts of it meanwhile.
    ///
    /// - Returns: how many znodes were deleted; 0 if there was none.
    /// - Throws: as `delete`; `notEmpty` if others create znodes in it faster than they can be deleted.
    @discardableResult
    public func deleteTree(_ path: String) async throws(AviaryError) -> Int {
        if readsMayBeOld { try await sync() }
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
                names = try await childNames(of: path, limit: 1_000)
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
                // Some have children of their own, or others are at work here.
                for name in names { count += try await deleteAll(path.appendingName(name)) }
            }
            if count == former { return count }
        }
    }
}

// MARK: Changes that depend on what is there

extension CoordinationStore {
    /// Changes the data of a znode, whoever else does the same: nobody's change is lost.
    ///
    /// ```swift
    /// try await store.update("/visits") { data in data.append(1) }
    /// ```
    ///
    /// Those of this program take turns, so they do not disturb each other. If somebody else was faster, the change is made
    /// again of what is there then.
    ///
    /// - Parameters:
    ///   - path: of a znode that is there.
    ///   - change: may be called more than once.
    /// - Returns: the data as it was written.
    /// - Throws: what `change` throws, and then nothing was done; or as `get` and `set`.
    @discardableResult
    public nonisolated(nonsending) func update(
        _ path: String, _ change: (inout [UInt8]) throws -> Void
    ) async throws -> [UInt8] {
        let turn = try await Turns.ofUpdates.take("\(UInt(bitPattern: ObjectIdentifier(self))) \(path)")
        defer { turn.end() }
        var waitMilliseconds = 1
        var generator = SystemRandomNumberGenerator()
        while true {
            let node = try await get(path)
            var data = node.data ?? []
            try change(&data)
            do throws(AviaryError) {
                try await set(path, data, version: node.stat.version)
                return data
            } catch {
                guard error.code == .badVersion else { throw error }
                if readsMayBeOld { try await sync() }
                // Whoever comes from elsewhere tries at another time.
                try? await Task.sleep(for: .milliseconds(Int.random(in: 0...waitMilliseconds, using: &generator)))
                if Task.isCancelled || CallLimit.isOver { throw CallLimit.error(path.short) }
                waitMilliseconds = min(waitMilliseconds * 2, 256)
            }
        }
    }
}

// MARK: Text and JSON

extension Znode {
    /// Its data as text; nil if it is null or no UTF-8.
    public var text: String? { data.flatMap { String(validating: $0, as: UTF8.self) } }

    /// Its data, which is JSON, as a value.
    ///
    /// - Throws: what the decoder throws.
    public func decoded<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try JSONDecoder().decode(type, from: Data(data ?? []))
    }
}

extension CoordinationStore {
    /// What a znode holds as JSON.
    ///
    /// - Throws: as `get`, and what the decoder throws.
    public func get<Value: Decodable>(_ path: String, json type: Value.Type) async throws -> Value {
        try await get(path).decoded(type)
    }

    /// Sets the data of a znode to a value as JSON, and creates what is missing: see `put`.
    ///
    /// - Throws: as `put`, and what the encoder throws.
    public func put(_ path: String, json value: some Encodable & Sendable) async throws {
        try await put(path, Array(try JSONEncoder().encode(value)))
    }

    /// Changes a value that a znode holds as JSON, whoever else does the same: see `update`.
    @discardableResult
    public nonisolated(nonsending) func update<Value: Codable>(
        _ path: String, json type: Value.Type, _ change: (inout Value) throws -> Void
    ) async throws -> Value {
        var written: Value?
        let data = try await update(path) { data in
            var value = try JSONDecoder().decode(type, from: Data(data))
            try change(&value)
            data = Array(try JSONEncoder().encode(value))
            written = value
        }
        return try written ?? JSONDecoder().decode(type, from: Data(data))
    }
}
