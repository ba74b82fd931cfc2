import Aviary

/// A store in one configuration.
struct StoreKind {
    /// Of the kinds of one product, a table shows the fastest.
    let product: String
    var configuration: String?
    let customers: @Sendable (_ directory: String) async throws -> any CustomerStore
    /// Opens or creates a store of plain values; nil if only records are measured.
    var rows: (@Sendable (_ directory: String) async throws -> any PagedRowStore)?

    var name: String { configuration.map { "\(product)-\($0)" } ?? product }

    static var aviary: StoreKind {
        StoreKind(product: "aviary", customers: AviaryCustomers.init) { directory in
            let store = try await MetadataStore.open(directory)
            if try store.exists("/rows") == nil { try await store.create("/rows") }
            return AviaryRows(store: store)
        }
    }

    static var sqlite: [StoreKind] {
        SQLiteConnection.Locking.allCases.map { locking in
            StoreKind(
                product: "sqlite", configuration: locking.rawValue,
                customers: { try SQLiteCustomers(path: "\($0)/customers.db", locking: locking) },
                rows: { try SQLiteRows(path: "\($0)/rows.db", locking: locking) })
        }
    }
}
