/// The activity of the other clients while a quiet client is measured. Rows run in this order.
package enum BystanderRow: String, CaseIterable, Sendable {
    case nothing, list, count
    case manyLists = "many-lists"
    case quota, multi
    case bigGets = "big-gets"
    case bigSets = "big-sets"
    case saturate, session

    var needsDirectory: Bool { [.list, .count, .manyLists, .quota].contains(self) }
}

/// The server that all clients of a row connect to.
package enum BystanderPlace: String, CaseIterable, Sendable {
    case standalone, leader, follower

    var replicaCount: Int { self == .standalone ? 1 : 3 }

    var placement: Placement? {
        switch self {
        case .standalone: nil
        case .leader: .leader
        case .follower: .followers
        }
    }
}
