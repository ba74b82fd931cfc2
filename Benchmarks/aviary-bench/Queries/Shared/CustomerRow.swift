/// The operations on records, in the order of measurement. Inserts are last, because they change the results of queries.
enum CustomerRow: String, QueryRow {
    case lookup = "Lookup by a unique index"
    case range = "Range of 5 records"
    case page = "Page of 50 records"
    case pageOnMainActor = "Page of 50 on the main actor"
    case scannedPage = "Page of 50 from a scan"
    case pageByID = "Page of 50 by primary key"
    case count = "Count of 1,000"
    case update = "Update of one record"
    case updateBesideReader = "Update beside a busy reader"
    case batchUpdate = "Update, 1,000 per commit"
    case insert = "Insert of one record"
    case batchInsert = "Insert, 1,000 per commit"

    var operationCount: Int { self == .batchUpdate || self == .batchInsert ? 1_000 : 1 }
    var isWrite: Bool { isInsert || self == .update || self == .updateBesideReader || self == .batchUpdate }
    var isInsert: Bool { self == .insert || self == .batchInsert }
    var isOnMainActor: Bool { self == .pageOnMainActor }
    var isParallel: Bool { self == .lookup || self == .page || self == .pageByID || self == .count }
    var background: CustomerRow? { self == .updateBesideReader ? .page : nil }
}
