import FoundationEssentials

/// The record of the query benchmarks. `email` has a unique index, and `score` has a non-unique one.
struct Customer: Codable, Equatable {
    struct Address: Codable, Equatable {
        var street: String
        var city: String
        var postalCode: Int
    }

    var id: Int
    var email: String
    var name: String
    var score: Int
    var balance: Int
    var isActive: Bool
    var created: Date
    var notes: String
    var address: Address
}

/// Generates customers. Neither index has the order of the primary key.
struct CustomerData {
    /// The number of loaded customers that share a score.
    static let countPerScore = 5
    /// The smallest number of customers for which every query has a full result.
    static let countMin = 1_000

    private static let cities = ["Lisbon", "São Paulo", "Kraków", "Newcastle upon Tyne", "Osaka"]
    private static let notes = """
        Prefers invoices by mail. Asked about the yearly plan, and wants a call before any change of the price. \
        Deliveries go to the side entrance, on working days between eight and twelve.
        """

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
        Customer(
            id: id, email: email(of: id), name: "Customer \(id)", score: scores[id % count], balance: balance,
            isActive: id % 7 != 0, created: Date(timeIntervalSinceReferenceDate: 7e8 + Double(id) * 61.001),
            notes: String(Self.notes.prefix(60 + id % 120)),
            address: Customer.Address(
                street: "\(id % 900 + 1) Station Road", city: Self.cities[id % Self.cities.count],
                postalCode: 10_000 + id % 90_000))
    }

    /// Multiplication by an odd number is a bijection, so the addresses are unique.
    func email(of id: Int) -> String { String(UInt64(id) &* 0x9E37_79B9_7F4A_7C15, radix: 16) + "@example.com" }
}
