internal import CoreTypes
package import ZooKeeperWire

extension NodeStat {
    package init(_ stat: Stat) {
        self.init(
            createdZxid: stat.czxid, modifiedZxid: stat.mzxid, childrenZxid: stat.pzxid,
            createdMilliseconds: stat.ctime,
            modifiedMilliseconds: stat.mtime, version: stat.version, childrenVersion: stat.cversion,
            aclVersion: stat.aversion, ephemeralOwner: stat.ephemeralOwner, dataByteCount: Int(stat.dataLength),
            childCount: Int(stat.numChildren))
    }
}

extension AccessRule {
    package init(_ entry: ACLEntry) {
        self.init(
            Permissions(rawValue: entry.permissions.rawValue), scheme: String(decoding: entry.scheme, as: UTF8.self),
            identity: String(decoding: entry.id, as: UTF8.self))
    }
}

extension ACL {
    private static let open = ACL.worldAnyoneAll

    package init(_ rules: [AccessRule]) {
        if rules.count == 1, rules[0] == .open {
            self = .open
            return
        }
        self = ACL(
            rules.map {
                ACLEntry(
                    permissions: ZooKeeperWire.Permissions(rawValue: $0.permissions.rawValue), scheme: $0.scheme,
                    id: $0.identity)
            })
    }
}

extension NodeMode {
    /// The equivalent ZooKeeper create flags.
    package var createMode: CreateMode {
        switch self {
        case .persistent: .persistent
        case .persistentSequential: .persistentSequential
        case .ephemeral: .ephemeral
        case .ephemeralSequential: .ephemeralSequential
        case .container: .container
        case .ttl: .persistentWithTTL
        case .ttlSequential: .persistentSequentialWithTTL
        }
    }

    package var timeToLiveMilliseconds: Int64? {
        switch self {
        case .ttl(let milliseconds), .ttlSequential(let milliseconds): milliseconds
        case .persistent, .persistentSequential, .ephemeral, .ephemeralSequential, .container: nil
        }
    }

    /// The op code of a create request whose reply includes the path and Stat.
    package var operation: OpCode { timeToLiveMilliseconds == nil ? .create2 : .createTTL }
}

extension AviaryError {
    /// Converts a ZooKeeper error code for a path.
    ///
    /// - Parameter mode: the mode, if the operation is a create.
    package init(_ error: ErrorCode, path: String, mode: NodeMode? = nil) {
        let name = path.short
        switch error {
        case .noNode:
            let reason = Self.problem(of: path, mode) ?? "the znode or its parent does not exist"
            self.init(.noNode, "\(name): \(reason)")
        case .nodeExists: self.init(.nodeExists, "\(name): the znode already exists")
        case .notEmpty: self.init(.notEmpty, "\(name): the znode has children; delete them first")
        case .badVersion: self.init(.badVersion, "\(name): the version does not match; read the znode again")
        case .reconfigInProgress:
            self.init(.badVersion, "another reconfiguration was made concurrently; check the members and retry")
        case .noChildrenForEphemerals:
            self.init(.noChildrenForEphemerals, "\(name): an ephemeral znode cannot have children")
        case .authFailed: self.init(.notAuthorized, "authentication failed: the server rejected the credentials")
        case .sessionClosedRequireSASLAuth: self.init(.notAuthorized, "the server requires authentication")
        case .noAuth: self.init(.notAuthorized, "\(name): the ACL does not allow this operation")
        case .viewExpired:
            self.init(
                .viewExpired,
                """
                \(name): the view has ended, because it was closed, exceeded its time or memory limit, or lost its \
                connection or replica state; read again in a new view
                """)
        case .invalidACL:
            self.init(.invalidAccess, "\(name): the ACL is empty or uses an unknown scheme")
        case .badArguments:
            let reason =
                Self.problem(of: path, mode) ?? "the root and the store's reserved znodes cannot be deleted"
            self.init(.badArguments, "\(name): \(reason)")
        case .sessionExpired, .sessionMoved: self.init(.sessionExpired, "\(name): the session has ended")
        case .runtimeInconsistency, .ok:
            self.init(.transactionAborted, "\(name): another operation of the transaction failed")
        default: self.init(.system, "\(name): ZooKeeper error \(error.rawValue)\(Self.explanation(of: error))")
        }
    }

    /// The likely cause of an error that has no `AviaryError.Code`, and the remedy. A response carries only the number.
    private static func explanation(of error: ErrorCode) -> String {
        switch error {
        case .systemError:
            ": the server could not execute the request, usually because its disk is full or its store is corrupt; "
                + "for the cause and the remedy, run aviaryctl status on the server, or read its log"
        case .notReadOnly: ": the server has no quorum and is in read-only mode; restore the quorum"
        case .quotaExceeded: ": the write would exceed a hard quota; delete data, or raise the quota"
        case .throttledOperation: ": the server is overloaded; try again later"
        case .unimplemented: ": the server does not support this operation, or has not enabled it"
        default: ""
        }
    }

    /// Describes why a path or a new znode's TTL is invalid, or returns nil if both are valid.
    private static func problem(of path: String, _ mode: NodeMode?) -> String? {
        if let milliseconds = mode?.timeToLiveMilliseconds, !(1...Limits.ttlMillisecondsMax).contains(milliseconds) {
            return "invalid TTL of \(milliseconds) ms: it must be from 1 to \(Limits.ttlMillisecondsMax)"
        }
        // A sequential path may end in a slash, because the sequence number completes the name.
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
    /// Throws `badArguments` if the string is not a valid path.
    package func checkPath() throws(AviaryError) {
        let bytes = Array(utf8)
        do throws(PathError) {
            try PathRules.validate(bytes.span.bytes)
        } catch {
            throw AviaryError(.badArguments, "\(short): \(error)")
        }
    }

    /// The path for use in a message: truncated if it is very long, and with control characters escaped.
    package var short: String {
        let characterCountMax = 256
        return (utf8.count > characterCountMax ? prefix(characterCountMax) + "..." : self).printable()
    }
}
