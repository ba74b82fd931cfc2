internal import CoreTypes
package import ZooKeeperWire

extension NodeStat {
    package init(_ stat: Stat) {
        self.init(
            createdZxid: stat.czxid, modifiedZxid: stat.mzxid, childrenZxid: stat.pzxid,
            createdMilliseconds: stat.ctime,
            modifiedMilliseconds: stat.mtime, version: stat.version, childrenVersion: stat.cversion,
            accessVersion: stat.aversion, ephemeralOwner: stat.ephemeralOwner, dataByteCount: Int(stat.dataLength),
            childCount: Int(stat.numChildren))
    }
}

extension AccessRule {
    package init(_ entry: AccessEntry) {
        self.init(
            Permissions(rawValue: entry.permissions.rawValue), scheme: String(decoding: entry.scheme, as: UTF8.self),
            identity: String(decoding: entry.id, as: UTF8.self))
    }
}

extension AccessList {
    package init(_ rules: [AccessRule]) {
        self.init(
            rules.map {
                AccessEntry(
                    permissions: ZooKeeperWire.Permissions(rawValue: $0.permissions.rawValue), scheme: $0.scheme,
                    id: $0.identity)
            })
    }
}

extension NodeMode {
    /// ZooKeeper's flags.
    package var createMode: CreateMode {
        switch self {
        case .persistent: .persistent
        case .persistentSequential: .persistentSequential
        case .ephemeral: .ephemeral
        case .ephemeralSequential: .ephemeralSequential
        case .container: .container
        case .timeToLive: .persistentWithTTL
        case .timeToLiveSequential: .persistentSequentialWithTTL
        }
    }

    package var timeToLiveMilliseconds: Int64? {
        switch self {
        case .timeToLive(let milliseconds), .timeToLiveSequential(let milliseconds): milliseconds
        case .persistent, .persistentSequential, .ephemeral, .ephemeralSequential, .container: nil
        }
    }

    /// The op code of a create that answers with path and Stat.
    package var operation: OpCode { timeToLiveMilliseconds == nil ? .create2 : .createTTL }
}

extension AviaryError {
    /// From an error of ZooKeeper's about a path.
    ///
    /// - Parameter mode: of a create.
    package init(_ error: ErrorCode, path: String, mode: NodeMode? = nil) {
        let name = path.short
        switch error {
        case .noNode:
            let reason = Self.problem(of: path, mode) ?? "there is no such znode, or its parent is missing"
            self.init(.noNode, "\(name): \(reason)")
        case .nodeExists: self.init(.nodeExists, "\(name): the znode exists already")
        case .notEmpty: self.init(.notEmpty, "\(name): the znode has children; delete them first")
        case .badVersion: self.init(.badVersion, "\(name): the version is not the one named; read it anew")
        case .reconfigInProgress: self.init(.badVersion, "somebody else changed the replicas meanwhile; look again")
        case .noChildrenForEphemerals:
            self.init(.noChildrenForEphemerals, "\(name): an ephemeral znode cannot have children")
        case .authFailed: self.init(.notAuthorized, "the server does not take the credentials")
        case .sessionClosedRequireSASLAuth: self.init(.notAuthorized, "the server serves only those who log in")
        case .noAuth: self.init(.notAuthorized, "\(name): the access rules do not allow it")
        case .invalidACL:
            self.init(.invalidAccess, "\(name): the access rules are empty, or one names an unknown scheme")
        case .badArguments:
            let reason =
                Self.problem(of: path, mode) ?? "the root, or what the store keeps for itself, cannot be deleted"
            self.init(.badArguments, "\(name): \(reason)")
        case .sessionExpired, .sessionMoved: self.init(.sessionExpired, "\(name): the session is over")
        case .runtimeInconsistency, .ok:
            self.init(.transactionAborted, "\(name): another operation of the transaction failed")
        default: self.init(.system, "\(name): error \(error.rawValue)")
        }
    }

    /// What is wrong with a path, or with the time to live of a new znode.
    private static func problem(of path: String, _ mode: NodeMode?) -> String? {
        if let milliseconds = mode?.timeToLiveMilliseconds, !(1...Limits.ttlMillisecondsMax).contains(milliseconds) {
            return "a time to live of \(milliseconds) ms; it is from 1 to \(Limits.ttlMillisecondsMax)"
        }
        // The number that is to come makes a whole name of it.
        let bytes = Array((mode?.createMode.isSequential == true ? path + "0" : path).utf8)
        do throws(PathError) {
            try PathRules.validate(bytes.span.bytes)
            return nil
        } catch {
            return error.description
        }
    }
}

extension String {
    /// Refuses what can be no path.
    package func checkPath() throws(AviaryError) {
        let bytes = Array(utf8)
        do throws(PathError) {
            try PathRules.validate(bytes.span.bytes)
        } catch {
            throw AviaryError(.badArguments, "\(short): \(error)")
        }
    }

    /// A path for a message: all of it, or the beginning of a very long one, on one line.
    package var short: String {
        let characterCountMax = 256
        let isPlain = unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value != 0x7F }
        let text = utf8.count > characterCountMax ? prefix(characterCountMax) + "..." : self[...]
        return isPlain ? String(text) : String(text.debugDescription.dropFirst().dropLast())
    }
}
