package import Consensus
package import CoreTypes
package import DurableLog
internal import ZnodeTree

/// What the file `identity` of a data directory says.
///
/// A file of text, so that a person can read it: one `name value` a line, the last of them the CRC-32C of those before.
/// The article *ReplicaEngine* has its versions.
package enum DirectoryState: Equatable, Sendable {
    /// A replica that is to be a member of a cluster, and is of none yet. It has drawn its incarnation, and never voted.
    case unfounded(ReplicaIdentity)
    /// A replica of a cluster.
    case founded(DirectoryIdentity)
    /// Made of a snapshot, and of no cluster yet; without a base it was not finished. The number is `none` until the
    /// directory is prepared for a cluster.
    case restored(ReplicaIdentity, RestoredBase?)

    /// The newest version of the directory's layout that this code writes and reads.
    package static let formatVersion = 5
    /// The version of a replica that began alone.
    private static let versionAlone = 1
    /// The version of a replica that is, or is to be, of a cluster.
    private static let versionOfMember = 2
    /// The version of a directory that was made of a snapshot, until it is of a cluster.
    private static let versionOfRestored = 3
    /// The version of one whose log may hold commands of a later version than the first.
    private static let versionOfCommands = 4
    /// The version of a member that has an extended server ID, or whose cluster began with one.
    private static let versionOfServerIDs = 5
    /// A longer file is not an identity: the most members, with the longest IDs, fill three fifths of it.
    static let byteCountMax = 8_192

    package var identity: ReplicaIdentity {
        switch self {
        case .unfounded(let identity), .restored(let identity, _): identity
        case .founded(let identity): ReplicaIdentity(replica: identity.replica, incarnation: identity.incarnation)
        }
    }

    /// What the directory was made of, as long as it is of no cluster; nil if it was empty.
    package var base: RestoredBase? {
        if case .restored(_, let base) = self { base } else { nil }
    }

    /// How its log is recovered.
    package var policy: RecoveryPolicy { if case .founded(let identity) = self { identity.policy } else { .cluster } }

    /// Whether this replica is standalone or the sole voter. The offline tools then treat all values in its log as chosen, and
    /// expect no other replica to have them.
    package var isSoleVoter: Bool { if case .founded(let identity) = self { identity.hasVotedAlone } else { false } }

    /// The file's bytes.
    var text: String {
        var version = DirectoryState.versionOfMember
        var cluster = "none"
        var more: [String] = []
        switch self {
        case .unfounded: break
        case .founded(let identity):
            cluster = "\(identity.cluster.value)"
            more = identity.foundingMembers?.members.map(DirectoryState.line) ?? []
            if more.isEmpty { version = DirectoryState.versionAlone }
            if identity.commandVersion > 1 {
                version = DirectoryState.versionOfCommands
                more.append("commands \(identity.commandVersion)")
            }
            if identity.hasExtendedIDs {
                version = DirectoryState.versionOfServerIDs
                let ids = [identity.serverID] + identity.initialServerIDs.extended
                more.append("server-ids " + ids.map(\.description).joined(separator: " "))
            }
        case .restored(_, let base):
            version = DirectoryState.versionOfRestored
            more = ["base \(base?.text ?? "none")"]
        }
        let lines =
            [
                "aviary-directory \(version)", "cluster \(cluster)", "incarnation \(identity.incarnation.value)",
                "replica \(identity.replica.rawValue)",
            ] + more
        let body = lines.map { $0 + "\n" }.joined()
        return body + "crc32c \(DirectoryState.checksum(body))\n"
    }

    /// Reads what `text` writes, of every version up to this one.
    ///
    /// - Parameter file: the file's name, for the text of an error.
    init(_ text: String, file: String) throws(EngineError) {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        let version = lines.first.flatMap { DirectoryState.value("aviary-directory", $0) }.flatMap { Int($0) }
        guard let version else {
            throw EngineError(
                .damaged,
                "\(file): not the identity of a data directory: the first line should be \"aviary-directory\" and a "
                    + "version; restore the file from a backup")
        }
        // The checksum comes before the version: a damaged one must not pass for a newer one.
        let body = lines.prefix { !$0.hasPrefix("crc32c ") }
        let checksum = body.count < lines.count ? DirectoryState.value("crc32c", lines[body.count]) : nil
        guard checksum == nil || checksum == DirectoryState.checksum(body.map { $0 + "\n" }.joined()) else {
            throw EngineError(
                .damaged,
                "\(file): the checksum in its last line is not that of the lines before it; restore the file from a backup"
            )
        }
        guard version <= DirectoryState.formatVersion else {
            throw EngineError(
                .newerVersion,
                "\(file): the directory has layout version \(version) and this program reads up to "
                    + "\(DirectoryState.formatVersion): use the newer version that made it")
        }
        guard checksum != nil else {
            throw EngineError(.damaged, "\(file): its last line is missing; restore the file from a backup")
        }
        guard let state = DirectoryState(version, Array(body.dropFirst())) else {
            throw EngineError(
                .newerVersion,
                "\(file): it is whole, and not understood: use the newer version of this program that wrote it")
        }
        self = state
    }

    // MARK: Lines

    /// From the lines between the first and the checksum; nil if they are not what a version has there.
    private init?(_ version: Int, _ lines: [String]) {
        guard (1...DirectoryState.formatVersion).contains(version), lines.count >= 3,
            let cluster = DirectoryState.value("cluster", lines[0]),
            let incarnation = DirectoryState.value("incarnation", lines[1]).flatMap({ Identifier128($0) }),
            let replica = DirectoryState.value("replica", lines[2]).flatMap({ UInt8($0) })
        else { return nil }
        if version == DirectoryState.versionOfServerIDs {
            guard let identity = DirectoryState.identityWithServerIDs(lines) else { return nil }
            self = .founded(identity)
            return
        }
        if version == DirectoryState.versionOfCommands {
            // One of the first two versions, and a line.
            let former = lines.count == 4 ? DirectoryState.versionAlone : DirectoryState.versionOfMember
            guard let commands = lines.last.flatMap({ DirectoryState.value("commands", $0) }).flatMap({ UInt16($0) }),
                commands > 1, case .founded(var identity)? = DirectoryState(former, lines.dropLast())
            else { return nil }
            identity.commandVersion = commands
            self = .founded(identity)
            return
        }
        let own = ReplicaIdentity(replica: ReplicaID(rawValue: replica), incarnation: Incarnation(incarnation))
        if version == DirectoryState.versionOfRestored {
            guard cluster == "none", lines.count == 4, let text = DirectoryState.value("base", lines[3]) else {
                return nil
            }
            let base = RestoredBase(text)
            guard base != nil || text == "none" else { return nil }
            self = .restored(own, base)
            return
        }
        if version == DirectoryState.versionOfMember, cluster == "none" {
            guard lines.count == 3 else { return nil }
            self = .unfounded(own)
            return
        }
        guard let cluster = Identifier128(cluster) else { return nil }
        var members: Membership?
        if version == DirectoryState.versionAlone {
            guard lines.count == 3 else { return nil }
        } else {
            let read = lines.dropFirst(3).compactMap(DirectoryState.member)
            members = Membership(read)
            guard members != nil, read.count == lines.count - 3 else { return nil }
        }
        self = .founded(
            DirectoryIdentity(
                cluster: ClusterID(cluster), incarnation: own.incarnation, replica: own.replica,
                foundingMembers: members))
    }

    /// The lines of version 2 or 4, then `server-ids` with this server's ID and the extended IDs of the initial members.
    private static func identityWithServerIDs(_ lines: [String]) -> DirectoryIdentity? {
        let words = lines.last.flatMap { value("server-ids", $0) }?.split(separator: " ") ?? []
        let (numbers, rest) = (words.compactMap { Int($0) }, Array(lines.dropLast()))
        let former = rest.last?.hasPrefix("commands ") == true ? versionOfCommands : versionOfMember
        guard numbers.count == words.count, let own = numbers.first.flatMap(ServerID.init(exactly:)),
            let initial = ServerIDTable(stored: Array(numbers.dropFirst())),
            case .founded(var identity)? = DirectoryState(former, rest), own.replica == identity.replica
        else { return nil }
        (identity.serverID, identity.initialServerIDs) = (own, initial)
        return identity.hasExtendedIDs ? identity : nil
    }

    /// `member 2 voter 00…`
    private static func line(_ member: Member) -> String {
        "member \(member.identity.replica.rawValue) \(member.isVoter ? "voter" : "observer") "
            + "\(member.identity.incarnation.value)"
    }

    private static func member(_ line: String) -> Member? {
        let words = line.split(separator: " ", omittingEmptySubsequences: false)
        guard words.count == 4, words[0] == "member", let replica = UInt8(words[1]),
            words[2] == "voter" || words[2] == "observer", let incarnation = Identifier128(String(words[3]))
        else { return nil }
        let identity = ReplicaIdentity(replica: ReplicaID(rawValue: replica), incarnation: Incarnation(incarnation))
        return Member(identity: identity, isVoter: words[2] == "voter")
    }

    private static func value(_ name: String, _ line: String) -> String? {
        guard line.hasPrefix(name + " ") else { return nil }
        return String(line.dropFirst(name.count + 1))
    }

    static func checksum(_ text: String) -> String {
        let bytes = Array(text.utf8)
        let digits = unsafe String(crc32c(bytes.span.bytes), radix: 16)
        return String(repeating: "0", count: 8 - digits.count) + digits
    }
}

/// Who a data directory is, once it belongs to a cluster, if only of one. Checked against log, store and snapshots, and never
/// changed afterwards but for the version of its commands, and when one that served alone gets company.
package struct DirectoryIdentity: Equatable, Sendable {
    package var cluster: ClusterID
    package var incarnation: Incarnation
    package var replica: ReplicaID
    /// The ID that `replica` stands for.
    package var serverID: ServerID
    /// The IDs of `foundingMembers`.
    package var initialServerIDs = ServerIDTable()
    /// The members with which the cluster was founded; nil for a replica that began alone.
    package var foundingMembers: Membership?
    /// The highest version of commands that its log may hold: it takes a program that knows them to open the directory.
    package var commandVersion: UInt16 = 1
    /// Whether no other member has a vote. Found out from the log, and not in the file.
    package var isStillOnlyVoter = false

    package init(
        cluster: ClusterID, incarnation: Incarnation, replica: ReplicaID, foundingMembers: Membership? = nil
    ) {
        self.cluster = cluster
        self.incarnation = incarnation
        self.replica = replica
        serverID = ServerID(replica)
        self.foundingMembers = foundingMembers
    }

    fileprivate var hasExtendedIDs: Bool { serverID.isExtended || !initialServerIDs.extended.isEmpty }

    /// Whether it was of no cluster when this was written.
    var beganAlone: Bool { foundingMembers == nil }

    /// A member's log is never cut, even a sole voter's: its last group may hold a slot that earlier voters acknowledged.
    /// Consensus decides what becomes of a torn record.
    var policy: RecoveryPolicy { beganAlone ? .alone : .cluster }

    /// Whether nobody else votes on the end of its log: then all that it accepted is chosen.
    package var hasVotedAlone: Bool { foundingMembers == nil || isStillOnlyVoter }

    /// Whether the tree may hold a list of the cluster's servers.
    package var mayHaveServers: Bool { commandVersion >= CommandVersion.third }

    /// What every segment of its log says.
    package var logIdentity: LogIdentity { LogIdentity(clusterID: cluster, incarnation: incarnation) }

    /// What a first start agreed on; nil for a replica that began alone.
    package var founding: FoundingRecord? {
        foundingMembers.map { FoundingRecord(cluster: cluster, membership: $0, serverIDs: initialServerIDs) }
    }
}

/// How often a directory was started: what the file `life` says.
///
/// Text, as the identity is: `life N`, then the CRC-32C of that line.
struct LifeNumber: RawRepresentable, Equatable {
    /// Below 2^62, so that counting on does not overflow.
    var rawValue: UInt64

    /// As many lives have different attachments.
    static let countInAttachments: UInt64 = 1 << 20

    init(rawValue: UInt64) { self.rawValue = rawValue }

    /// The file's bytes.
    var text: String {
        let line = "life \(rawValue)\n"
        return line + "crc32c \(DirectoryState.checksum(line))\n"
    }

    /// Reads what `text` writes; nil for anything else.
    init?(_ text: String) {
        let digits = text.dropFirst("life ".count).prefix { $0 != "\n" }
        guard let number = UInt64(digits), number < 1 << 62, LifeNumber(rawValue: number).text == text else {
            return nil
        }
        rawValue = number
    }
}
