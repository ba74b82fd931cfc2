package import Consensus
package import CoreTypes
package import DurableLog
package import ZnodeTree

/// The contents of a data directory's `identity` file.
///
/// The file is human-readable text, with one `name value` pair per line. The last line is the CRC-32C of the preceding
/// lines. The article *ReplicaDirectory* lists the format versions.
package enum DirectoryState: Equatable, Sendable {
    /// A future cluster member that awaits the bootstrap. It has an incarnation, and has never voted.
    case awaitingBootstrap(ReplicaIdentity)
    /// A standalone server, or a member of a bootstrapped cluster.
    case founded(DirectoryIdentity)
    /// Restored from a snapshot, and not yet part of a cluster. A nil base means that the restore is incomplete. The
    /// server ID is `none` until the directory is prepared for a cluster.
    case restored(ReplicaIdentity, RestoredBase?)

    /// The newest version of the directory's layout that this code writes and reads.
    package static let formatVersion = 5
    /// The format version for a standalone server.
    private static let versionOfStandalone = 1
    /// The format version for a current or future cluster member.
    private static let versionOfMember = 2
    /// The format version for a restored directory, until it is part of a cluster.
    private static let versionOfRestored = 3
    /// The format version for a directory whose log may hold command versions above 1.
    private static let versionOfCommands = 4
    /// The format version for a member that has an extended server ID (one that differs from its one-byte replica
    /// number), or whose cluster had such an ID among its initial members.
    private static let versionOfServerIDs = 5
    /// Keep releases that would compute another `RestoreEpoch` out of a directory that may have taken part in a bootstrap.
    private static let epochLine = "epoch pending"
    private static let clockEpochLine = "clock epoch pending"
    /// A longer file is not a valid identity. The largest membership, with the longest IDs, needs three fifths of this size.
    package static let byteCountMax = 8_192

    package var identity: ReplicaIdentity {
        switch self {
        case .awaitingBootstrap(let identity), .restored(let identity, _): identity
        case .founded(let identity): identity.own
        }
    }

    /// The snapshot that the directory was restored from; nil if it started empty or is already part of a cluster.
    package var base: RestoredBase? {
        if case .restored(_, let base) = self { base } else { nil }
    }

    /// The recovery policy for the directory's log.
    package var policy: RecoveryPolicy { if case .founded(let identity) = self { identity.policy } else { .cluster } }

    /// The file's bytes.
    var text: String {
        var version = DirectoryState.versionOfMember
        var cluster = "none"
        var more: [String] = []
        switch self {
        case .awaitingBootstrap: break
        case .founded(let identity):
            cluster = "\(identity.cluster.value)"
            more = identity.initialMembers?.members.map(DirectoryState.line) ?? []
            if more.isEmpty { version = DirectoryState.versionOfStandalone }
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
            if identity.replica != .none, let base, base.needsEpoch {
                more.append(base.followsClock ? DirectoryState.clockEpochLine : DirectoryState.epochLine)
            }
        }
        let lines =
            [
                "aviary-directory \(version)", "cluster \(cluster)", "incarnation \(identity.incarnation.value)",
                "replica \(identity.replica.rawValue)",
            ] + more
        let body = lines.map { $0 + "\n" }.joined()
        return body + "crc32c \(DirectoryState.checksum(body))\n"
    }

    /// Parses the output of `text`, in any format version up to the current one.
    ///
    /// - Parameter file: the file's name, for error messages.
    init(_ text: String, file: String) throws(EngineError) {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        let version = lines.first.flatMap { DirectoryState.value("aviary-directory", $0) }.flatMap { Int($0) }
        guard let version else {
            throw EngineError(
                .damaged,
                "\(file): not a valid identity file: the first line should be \"aviary-directory\" and a version; "
                    + "restore the file from a backup")
        }
        // Verify the checksum first, so that a corrupt version number is not mistaken for a newer version.
        let body = lines.prefix { !$0.hasPrefix("crc32c ") }
        let checksum = body.count < lines.count ? DirectoryState.value("crc32c", lines[body.count]) : nil
        guard checksum == nil || checksum == DirectoryState.checksum(body.map { $0 + "\n" }.joined()) else {
            throw EngineError(.damaged, "\(file): checksum mismatch; restore the file from a backup")
        }
        guard version <= DirectoryState.formatVersion else {
            throw EngineError(
                .newerVersion,
                "\(file): the directory has layout version \(version), but this binary reads only up to "
                    + "\(DirectoryState.formatVersion); use the newer version that wrote it")
        }
        guard checksum != nil else {
            throw EngineError(.damaged, "\(file): the checksum line is missing; restore the file from a backup")
        }
        guard let state = DirectoryState(version, Array(body.dropFirst())) else {
            throw EngineError(
                .newerVersion,
                "\(file): the file is intact, but its format is unknown; use the newer version that wrote it")
        }
        self = state
    }

    // MARK: Lines

    /// Parses the lines between the first line and the checksum; nil if they do not match the format of `version`.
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
            // The format is that of version 1 or 2, followed by a `commands` line.
            let former = lines.count == 4 ? DirectoryState.versionOfStandalone : DirectoryState.versionOfMember
            guard let commands = lines.last.flatMap({ DirectoryState.value("commands", $0) }).flatMap({ UInt16($0) }),
                commands > 1, case .founded(var identity)? = DirectoryState(former, lines.dropLast())
            else { return nil }
            identity.commandVersion = commands
            self = .founded(identity)
            return
        }
        let own = ReplicaIdentity(replica: ReplicaID(rawValue: replica), incarnation: Incarnation(incarnation))
        if version == DirectoryState.versionOfRestored {
            guard cluster == "none", lines.count >= 4,
                [[], [DirectoryState.epochLine], [DirectoryState.clockEpochLine]].contains(lines.dropFirst(4)),
                let text = DirectoryState.value("base", lines[3])
            else {
                return nil
            }
            let base = RestoredBase(text)
            guard base != nil || text == "none" else { return nil }
            self = .restored(own, base)
            return
        }
        if version == DirectoryState.versionOfMember, cluster == "none" {
            guard lines.count == 3 else { return nil }
            self = .awaitingBootstrap(own)
            return
        }
        guard let cluster = Identifier128(cluster) else { return nil }
        var members: Membership?
        if version == DirectoryState.versionOfStandalone {
            guard lines.count == 3 else { return nil }
        } else {
            let read = lines.dropFirst(3).compactMap(DirectoryState.member)
            members = Membership(read)
            guard members != nil, read.count == lines.count - 3 else { return nil }
        }
        self = .founded(
            DirectoryIdentity(
                cluster: ClusterID(cluster), incarnation: own.incarnation, replica: own.replica,
                initialMembers: members))
    }

    /// Parses format version 5: the lines of version 2 or 4, followed by a `server-ids` line with this server's ID and
    /// the extended server IDs of the initial members.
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

    /// Formats a member as a line of the identity file, with its replica number, role and incarnation: `member 2 voter
    /// 00…`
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

    package static func checksum(_ text: String) -> String {
        let bytes = Array(text.utf8)
        return unsafe crc32c(bytes.span.bytes).digits(8, radix: 16)
    }
}

/// The identity of a data directory that belongs to a standalone server or a cluster member. It is checked against the
/// log, the store and the snapshots. It changes only when the command version rises, or when a standalone server grows
/// into a cluster.
package struct DirectoryIdentity: Equatable, Sendable {
    package var cluster: ClusterID
    package var incarnation: Incarnation
    package var replica: ReplicaID
    /// The configured server ID that corresponds to the internal replica number `replica`.
    package var serverID: ServerID
    /// The IDs of `initialMembers`.
    package var initialServerIDs = ServerIDTable()
    /// The cluster's initial members; nil for a standalone server.
    package var initialMembers: Membership?
    /// The highest command version that the log may hold. Only a binary that supports it can open the directory.
    package var commandVersion: UInt16 = 1

    package init(
        cluster: ClusterID, incarnation: Incarnation, replica: ReplicaID, initialMembers: Membership? = nil
    ) {
        self.cluster = cluster
        self.incarnation = incarnation
        self.replica = replica
        serverID = ServerID(replica)
        self.initialMembers = initialMembers
    }

    fileprivate var hasExtendedIDs: Bool { serverID.isExtended || !initialServerIDs.extended.isEmpty }

    /// Whether this identity was written by a standalone server.
    package var isStandalone: Bool { initialMembers == nil }
    package var own: ReplicaIdentity { ReplicaIdentity(replica: replica, incarnation: incarnation) }

    /// How startup treats a torn record at the end of the log. A standalone server truncates it. A cluster member's log
    /// is never truncated, even a sole voter's, because its last group may hold a slot that was acknowledged under an
    /// earlier set of voters. Consensus decides what becomes of the torn record.
    package var policy: RecoveryPolicy { isStandalone ? .alone : .cluster }

    /// Whether the tree may hold a list of the cluster's servers.
    package var mayHaveServers: Bool { commandVersion >= CommandVersion.serverList }

    /// The identity recorded in every segment of the log.
    package var logIdentity: LogIdentity { LogIdentity(clusterID: cluster, incarnation: incarnation) }

    /// The bootstrap record; nil for a standalone server.
    package var founding: BootstrapRecord? {
        initialMembers.map { BootstrapRecord(cluster: cluster, membership: $0, serverIDs: initialServerIDs) }
    }
}

/// The number of times a directory has been started, as stored in the file `life`.
///
/// The file is text: the line `life N`, followed by the CRC-32C of that line.
package struct RunNumber: RawRepresentable, Equatable {
    /// Always below 2^62, so incrementing cannot overflow.
    package var rawValue: UInt64

    /// An attachment ID includes the run number modulo this value, so IDs are distinct across this many consecutive
    /// process runs.
    package static let countInAttachments: UInt64 = 1 << 20

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// The file's bytes.
    var text: String {
        let line = "life \(rawValue)\n"
        return line + "crc32c \(DirectoryState.checksum(line))\n"
    }

    /// Reads what `text` writes; nil for anything else.
    init?(_ text: String) {
        let digits = text.dropFirst("life ".count).prefix { $0 != "\n" }
        guard let number = UInt64(digits), number < 1 << 62, RunNumber(rawValue: number).text == text else {
            return nil
        }
        rawValue = number
    }
}

extension DirectoryState {
    /// The IDs that the identity file records: those of the initial members, and this server's own.
    package var serverIDs: ServerIDTable {
        guard case .founded(let identity) = self else { return ServerIDTable() }
        return ServerIDTable(identity.initialServerIDs.extended + [identity.serverID])
    }

    /// The server IDs from the identity file, updated with those in the server list that `tree` holds.
    package func serverIDs(with tree: inout ZnodeTree) -> ServerIDTable {
        guard let found = try? tree.servers(), let list = try? ServerList(found.text, version: found.version) else {
            return serverIDs
        }
        return ServerIDTable(serverIDs.extended + list.ids + [serverIDs[identity.replica]])
    }
}
