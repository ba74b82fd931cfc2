/// The cluster-wide settings that accompany the `server.N` lines: leader placement and leases.
///
/// ```
/// aviary.group.east=1:2
/// aviary.leaders=east:3
/// aviary.neverLead=5
/// aviary.leaseMilliseconds=250
/// ```
///
/// The separator is a colon, as in ZooKeeper's groups, because a comma separates lines in `reconfig`.
package struct ClusterPolicy: Equatable, Sendable {
    package private(set) var groups: [String: [ServerID]] = [:]
    /// The group names and server IDs of the preferred leaders, most preferred first.
    package private(set) var leaders: [String] = []
    /// The group names and server IDs that must never lead.
    package private(set) var neverLeading: [String] = []
    /// The duration of a lease; 0 disables leases.
    package private(set) var leaseMilliseconds: UInt16 = 0

    package static let groupPrefix = "aviary.group."
    package static let leadersKey = "aviary.leaders"
    package static let neverLeadKey = "aviary.neverLead"
    package static let leaseKey = "aviary.leaseMilliseconds"
    /// A shorter lease would expire before it is renewed. A longer one could delay writes enough to endanger sessions.
    private static let leaseRange: ClosedRange<UInt16> = 50...1_000

    package init() {}

    package static func knows(_ key: String) -> Bool {
        key.hasPrefix(groupPrefix) || [leadersKey, neverLeadKey, leaseKey].contains(key)
    }

    /// Applies a setting whose key satisfies `knows`. An empty value clears the setting.
    package mutating func set(_ key: String, to value: String) throws(ServerEntryError) {
        let words = value.split { $0 == ":" || $0 == "," || $0.isWhitespace }.map(String.init)
        switch key {
        case Self.leadersKey: leaders = words
        case Self.neverLeadKey: neverLeading = words
        case Self.leaseKey:
            guard let number = UInt16(words.isEmpty ? "0" : value), number == 0 || Self.leaseRange.contains(number)
            else {
                throw ServerEntryError(
                    """
                    \(key) must be from \(Self.leaseRange.lowerBound) to \(Self.leaseRange.upperBound), or 0 \
                    for no leases
                    """)
            }
            leaseMilliseconds = number
        default:
            let name = String(key.dropFirst(Self.groupPrefix.count))
            guard name.first?.isLetter == true, name.isMadeOfLettersDigits(and: "-_") else {
                throw ServerEntryError(
                    "a group name must start with a letter, and contain only letters, digits, - and _")
            }
            let replicas = words.compactMap { ServerID($0) }
            guard replicas.count == words.count else {
                throw ServerEntryError("\(key) must list server IDs, such as 1:2:3")
            }
            groups[name] = replicas.isEmpty ? nil : replicas
        }
    }

    package var lines: [String] {
        var pairs = groups.sorted { $0.key < $1.key }.map { (Self.groupPrefix + $0, $1.map { "\($0.rawValue)" }) }
        pairs += [(Self.leadersKey, leaders), (Self.neverLeadKey, neverLeading)]
        if leaseMilliseconds > 0 { pairs.append((Self.leaseKey, ["\(leaseMilliseconds)"])) }
        return pairs.filter { !$1.isEmpty }.map { "\($0)=\($1.joined(separator: ":"))" }
    }

    /// The servers that must never lead.
    package var barredLeaders: [ServerID] { neverLeading.flatMap(replicas) }

    /// Every ID that the policy mentions.
    package var serverIDs: [ServerID] { (groups.keys.sorted() + leaders + neverLeading).flatMap(replicas) }

    /// The server's rank as a leader. A lower rank is preferred.
    package func rank(of replica: ServerID) -> Int {
        if barredLeaders.contains(replica) { return .max }
        return leaders.firstIndex { replicas($0).contains(replica) } ?? leaders.count
    }

    /// Validates the policy. IDs of unknown servers are allowed, because those servers may join later or may have left.
    package func check(voters: [ServerID]) throws(ServerEntryError) {
        if let word = (leaders + neverLeading).first(where: { replicas($0).isEmpty }) {
            throw ServerEntryError(
                """
                \(word.quoted) is neither a server ID nor a group; define a group with \
                \(Self.groupPrefix)NAME=1:2
                """)
        }
        let never = voters.filter(barredLeaders.contains)
        guard never.count <= voters.count / 2 else {
            throw ServerEntryError(
                "\(never.listed) would be a quorum in which no server may lead; list fewer in \(Self.neverLeadKey)")
        }
    }

    private func replicas(_ word: String) -> [ServerID] { groups[word] ?? ServerID(word).map { [$0] } ?? [] }
}
