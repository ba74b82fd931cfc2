/// The operations on plain values.
enum PlainRow: String, QueryRow {
    case get = "Plain: get"
    case page = "Plain: page of 100 with data"
    case scan = "Plain: scan, per row"
    case load = "Plain: load, 10,000 per commit"
    case transfer = "Plain: read and write two znodes"
    case open = "Open a store and read"
    case close = "Close after a load"

    var operationCount: Int { self == .scan ? 2_000 : 1 }
    var isWrite: Bool { self == .load || self == .transfer }
    var isOnMainActor: Bool { false }
    var isParallel: Bool { self == .get || self == .page }
    var background: PlainRow? { nil }
}
