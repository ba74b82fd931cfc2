/// The record of the query benchmarks. `email` has a unique index, and `score` has a non-unique one.
struct Customer: Codable, Equatable {
    var id: Int
    var email: String
    var name: String
    var score: Int
    var balance: Int
}

/// Generates customers. Neither index has the order of the primary key.
struct CustomerData {
    /// The number of loaded customers that share a score.
    static let countPerScore = 5
    /// The smallest number of customers for which every query has a full result.
    static let countMin = 1_000

    /// The IDs of the loaded customers, ordered by score and then by ID.
    let idsByScore: [Int]
    private let scores: [Int]

    /// The number of loaded customers. Their IDs start at 0.
    var count: Int { scores.count }

    init(count: Int) {
        var random = KeyGenerator(seed: 0)
        let scores = (0..<count).map { $0 / Self.countPerScore }.shuffled(using: &random)
        self.scores = scores
        idsByScore = scores.indices.sorted { (scores[$0], $0) < (scores[$1], $1) }
    }

    /// IDs from `count` up are for inserts, and reuse the scores of the loaded customers.
    func customer(_ id: Int, balance: Int = 0) -> Customer {
        Customer(id: id, email: email(of: id), name: "Customer \(id)", score: scores[id % count], balance: balance)
    }

    /// Multiplication by an odd number is a bijection, so the addresses are unique.
    func email(of id: Int) -> String { String(UInt64(id) &* 0x9E37_79B9_7F4A_7C15, radix: 16) + "@example.com" }
}
