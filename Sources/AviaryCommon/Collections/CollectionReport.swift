/// The result of verifying or repairing a ``RecordCollection``.
public struct CollectionReport: Hashable, Sendable {
    /// A record or an index entry that is wrong.
    public struct Problem: Hashable, Sendable, CustomStringConvertible {
        /// What is wrong. A repair corrects the first two kinds.
        public enum Kind: Hashable, Sendable {
            /// An index lacks an entry for the record.
            case missingEntry
            /// The index entry names no record with its key.
            case wrongEntry
            /// Another record has the same key in a unique index.
            case duplicateKey
            /// The record is not stored under its primary key.
            case wrongPrimaryKey
            /// This program cannot decode the record.
            case unreadable
        }

        /// What is wrong.
        public let kind: Kind
        /// The znode of the record, or that of a wrong entry.
        public let path: String
        /// The problem and its remedy.
        public let message: String

        /// The message.
        public var description: String { message }
    }

    private static let listedCountMax = 1_000

    /// The number of records that were examined.
    public internal(set) var recordCount = 0
    /// The number of records and entries that were repaired.
    public internal(set) var repairedCount = 0
    /// The number of problems that remain.
    public private(set) var problemCount = 0
    /// The first 1,000 problems that remain.
    public private(set) var problems: [Problem] = []
    /// Whether the collection is still marked for repair. A repair that leaves no problem removes the mark.
    public internal(set) var isMarkedForRepair = false

    mutating func add(_ found: [Problem]) {
        problemCount += found.count
        problems += found.prefix(Self.listedCountMax - problems.count)
    }
}
