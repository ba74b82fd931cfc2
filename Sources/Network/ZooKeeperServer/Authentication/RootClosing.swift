internal import CoreTypes
internal import Cryptography
internal import Gateway
internal import Logging
internal import Login
internal import PosixIO
internal import ReplicaEngine
internal import SystemPackage
internal import ZnodeTree
internal import ZooKeeperWire

/// Implements `aviary.closedRoot`: restricts a world-writable root to a first administrator before any client is
/// served.
///
/// 1. The server syncs a password to the file `administrator.candidate`, or reuses an existing file.
/// 2. It puts the password's digest in the root's ACL, conditional on the ACL version. If several servers try, one
///    wins.
/// 3. The server that finds its own digest there renames the file to `administrator`. The others delete theirs.
/// 4. The system znodes get the root's ACL.
///
/// The password is therefore on disk before the root requires it, whenever a crash occurs. It has 128 random bits, so
/// it needs no slow hash.
///
/// Thread: the server's event loop.
final class RootClosing {
    /// The users file does not allow `+` in a name, so none of its users can shadow the administrator.
    static let credentialsPrefix = "first+admin:"
    private static let retryNanoseconds: Int64 = 5_000_000_000

    private unowned let engine: ReplicaEngine
    private let algorithm: Digest
    private let logger: Logger
    private let files: any FileSystem
    private let directory: FilePath
    private var attachment = AttachmentID.none
    /// A session that is open and has not been used yet.
    private var session: SessionID?
    private var retryAt = Int64.min

    init(_ engine: ReplicaEngine, _ settings: DigestSettings, logger: Logger) {
        self.engine = engine
        algorithm = settings.algorithm
        self.logger = logger
        files = engine.directory.fileSystem
        directory = engine.directory.path
        engine.register(self)
    }

    private var candidate: FilePath { directory.appending("administrator.candidate") }

    /// Takes the next step towards restricting the root's ACL, and returns whether the root and the system znodes are
    /// no longer world-writable.
    func isDone(at now: Int64) -> Bool {
        guard !engine.isInstalling, engine.stopReason == nil, session != nil || now >= retryAt else { return false }
        retryAt = now + Self.retryNanoseconds
        let session = session.take()
        do {
            let changes = try missingChanges()
            if let session {
                submit(changes, in: session)
            } else if !changes.isEmpty {
                // A pending session request is not repeated: it completes when there is a quorum.
                if attachment == .none { askForSession() }
            }
            return changes.isEmpty
        } catch {
            logger.error("cannot apply aviary.closedRoot, so no client is served", metadata: ["reason": "\(error)"])
            return false
        }
    }

    /// The `setACL` requests that are still needed.
    private func missingChanges() throws -> [ByteBuilder] {
        let root = try access(of: "/").list
        let isOpen = root.entries.contains(where: Self.isOpen)
        if !isOpen { try settlePassword(root) }
        if isOpen, !(try files.exists(candidate)) {
            let line = Array("\(Self.credentialsPrefix)\(randomSecret())\n".utf8)
            try files.replaceFile(candidate, with: line.span.bytes)
        }
        let list = isOpen ? ACL([try candidateEntry()] + keptEntries(of: root)) : root
        return try (isOpen ? ["/"] : ["/zookeeper", "/zookeeper/quota"]).compactMap { path in
            let present = try access(of: path)
            guard present.list.entries.contains(where: Self.isOpen) else { return nil }
            let body = ByteBuilder()
            body.append(setACLRequest: path, acl: list, version: present.version)
            return body
        }
    }

    /// Any client may have added the other entries, so they lose the permission to appoint an administrator.
    private func keptEntries(of root: ACL) -> [ACLEntry] {
        var kept = root.entries.filter { !Self.isOpen($0) && !$0.id.starts(with: Self.credentialsPrefix.utf8) }
        for index in kept.indices where kept[index].permissions.remove(.admin) != nil {
            let name = ClientIdentities.Identity(scheme: kept[index].scheme, id: kept[index].id).name
            logger.warning(
                "aviary.closedRoot removes an entry's admin permission on the root; the administrator can grant it again",
                metadata: ["id": "\(ClientNames.text(name))"])
        }
        return kept
    }

    /// Whether an ACL entry grants `world` more than read permission.
    private static func isOpen(_ entry: ACLEntry) -> Bool {
        entry.scheme.elementsEqual("world".utf8) && !entry.permissions.isSubset(of: .read)
    }

    private func candidateCredentials() throws -> [UInt8] {
        Array(try files.readFile(candidate, byteCountMax: 1_024).dropLast())
    }

    private func candidateEntry() throws -> ACLEntry {
        let id = Authenticator.digestIdentity(of: try candidateCredentials(), algorithm: algorithm)
        return ACLEntry(permissions: .all, scheme: Array("digest".utf8), id: id)
    }

    private func settlePassword(_ root: ACL) throws {
        guard try files.exists(candidate) else { return }
        // Compare the credentials under every digest algorithm, because the configured one may have changed since the
        // root's ACL entry was written.
        let credentials = try candidateCredentials()
        guard root.entries.contains(where: { Authenticator.isDigestIdentity($0.id, of: credentials) }) else {
            try files.remove(candidate)
            return logger.notice(
                "another server applied aviary.closedRoot: the file administrator is in that server's data directory")
        }
        let file = directory.appending("administrator")
        try files.rename(candidate, to: file)
        try files.syncDirectory(directory)
        logger.notice(
            """
            aviary.closedRoot applied: the administrator's digest credentials are in \(file); move that file to \
            a safe place
            """)
    }

    private func access(of path: String) throws -> (list: ACL, version: Int32) {
        let (bytes, name, owner) = (ByteBuilder(), Array(path.utf8), Identities.owner)
        try engine.shared.withLock { tree throws(TreeFailure) in
            try tree.getACL(name.span.bytes, identities: owner.span.bytes, into: bytes)
        }
        var reader = JuteReader(bytes.bytes)
        return (try ACL(from: &reader), try Stat(from: &reader).aversion)
    }

    private func askForSession() {
        var random = SystemRandomNumberGenerator()
        attachment = engine.makeAttachment(for: self)
        let result = engine.openSession(
            attachment, timeoutMilliseconds: 10_000, password: SessionPassword(using: &random))
        if result != .accepted { attachment = .none }
    }

    private func submit(_ changes: [ByteBuilder], in session: SessionID) {
        let owner = Identities.owner
        let commands = changes.map { (OpCode.setACL, $0) } + [(.closeSession, ByteBuilder())]
        for (index, (operation, body)) in commands.enumerated() {
            let result = engine.submit(
                kind: operation.rawValue, session: session, attachment: attachment, sequence: UInt64(index + 1),
                identities: owner.span.bytes, body: body.bytes)
            guard result == .accepted else { break }
        }
    }
}

extension RootClosing: ClientGateway {
    func sessionEvent(_ event: SessionEvent) {
        guard event.attachment == attachment else { return }
        switch event.kind {
        case .opened, .attached: session = event.session
        case .refused, .closed, .expired, .moved: (attachment, session) = (.none, nil)
        }
    }

    func commandApplied(_ result: CommandResult, body: RawSpan) {
        guard result.kind == OpCode.setACL.rawValue else { return }
        guard result.error == .ok || result.error == .badVersion else {
            return logger.error(
                "cannot apply aviary.closedRoot, so no client is served",
                metadata: ["reason": "setACL failed: \(result.error)"])
        }
        retryAt = .min
    }

    /// Pending requests are lost when the replica's state is replaced.
    func servingChanged(_ isServing: Bool) { (attachment, session, retryAt) = (.none, nil, .min) }
    func watchFired(_ event: TreeEvent, path: RawSpan, acl: RawSpan, watchers: [AttachmentID]) {}
    func barrierReached(_ attachment: AttachmentID, token: UInt64) {}
    func batchEnded() {}
    func engineStopped(_ reason: String) {}
}
