import BenchmarkSupport

/// Keys and values in raw LMDB.
struct LMDBRows: PagedRowStore {
    private let database: RawLMDB

    init(directory: String) throws { database = try RawLMDB(opening: directory) }

    func insert(_ keys: ArraySlice<String>, _ value: [UInt8]) throws {
        try database.write { transaction in
            for key in keys { try database.put(transaction, key: Array(key.utf8), value: value, replaces: false) }
        }
    }

    func set(_ key: String, _ value: [UInt8]) throws {
        try database.write { try database.put($0, key: Array(key.utf8), value: value, replaces: true) }
    }

    func get(_ key: String) throws -> [UInt8] { try database.read { try value(of: key, $0) } }

    func page(after name: String, limit: Int) throws -> PageSummary {
        try database.read { transaction in
            var rows: [(key: String, value: [UInt8])] = []
            // A trailing zero byte gives the smallest greater key.
            try database.scan(transaction, from: Array("/rows/\(name)\0".utf8)) { key, value in
                rows.append((String(decoding: key, as: UTF8.self), Array(value)))
                return rows.count < limit
            }
            return PageSummary(rows)
        }
    }

    func transfer(from source: String, to target: String) throws {
        try database.write { transaction in
            var debited = try value(of: source, transaction)
            var credited = try value(of: target, transaction)
            debited[0] &-= 1
            credited[0] &+= 1
            try database.put(transaction, key: Array(source.utf8), value: debited, replaces: true)
            try database.put(transaction, key: Array(target.utf8), value: credited, replaces: true)
        }
    }

    func close() { database.close() }

    private func value(of key: String, _ transaction: OpaquePointer?) throws -> [UInt8] {
        guard let value = try database.value(transaction, key: Array(key.utf8)) else {
            throw BenchmarkError("LMDB has no key \(key)")
        }
        return Array(value)
    }
}
