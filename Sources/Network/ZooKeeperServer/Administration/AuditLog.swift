import CoreTypes
import DequeModule
import Gateway
import Logging
import NIOCore
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// The audit log, with ZooKeeper's fields. It has a line for each change that a client of this server requested, and
/// for each ephemeral znode that was deleted with its session.
///
/// It observes applied commands rather than replies, so it includes changes whose client disconnected early. After a
/// crash, the last lines may be missing or repeated.
final class AuditLog: ApplyObserver {
    private let replica: ReplicaID
    private var logger: Logger
    let queue: (any QueuedLogHandler)?
    /// The lines of the executed commands that are not written yet. One command can have millions.
    private var pending: Deque<Lines> = []
    /// Where the slot's next step continues: in the proposal, and among the output's results and events.
    private var next = (offset: 0, result: 0, event: 0)

    private enum Lines {
        case one(Logger.Metadata)
        case forPaths(Logger.Metadata, ArraySlice<String>)
        /// One line for each deletion in a range of the output's events.
        case forDeletions(Logger.Metadata, events: Range<Int>)
    }

    private static let lineCountPerStep = 512

    init(replica: ReplicaID, logger: Logger) {
        self.replica = replica
        self.logger = logger
        queue = logger.handler as? any QueuedLogHandler
        // Audit lines are written even if the server's log level is above `info`.
        self.logger.logLevel = min(logger.logLevel, .info)
    }

    /// Whether so many lines are unwritten that clients' writes must wait.
    var isBehind: Bool { queue?.isBehind == true }

    /// Records an action of the server itself.
    func note(server operation: String, _ result: String = "success") {
        write(["user": "server", "operation": "\(operation)", "result": "\(result)"])
    }

    /// Records an administrator's request to expire a session.
    func note(expiryOf session: SessionID, by user: String) {
        write([
            "session": "\(hexadecimal(session))", "user": "\(user)", "operation": "expireSession", "result": "invoked",
        ])
    }

    /// Records an authentication attempt of a known user.
    func note(login connection: Connection, scheme: String, user: String, hasSucceeded: Bool) {
        write([
            "session": "\(hexadecimal(connection.session))", "user": "\(scheme):\(user)",
            "ip": "\(connection.address.ip)", "operation": "login",
            "result": hasSucceeded ? "success" : "failure",
        ])
    }

    func executed(_ commands: Range<Int32>, of proposal: RawSpan, output: ApplyOutput) {
        // Lines are left over only if a snapshot installation has interrupted their slot.
        pending.removeAll(keepingCapacity: true)
        var (offset, result, event) = commands.lowerBound > 0 ? next : (ProposalHeader.encodedByteCount, 0, 0)
        defer { next = (offset, result, event) }
        guard var reader = try? CommandReader(proposal, from: offset, count: UInt32(commands.count)) else { return }
        for commandIndex in commands {
            guard let command = try? reader.next() else { return }
            let header = command.header
            offset = reader.offset
            guard header.attachment.replica == replica else { continue }
            while result < output.results.count, output.results[result].commandIndex < commandIndex { result += 1 }
            while event < output.events.count, output.events[event].commandIndex < commandIndex { event += 1 }
            let firstEvent = event
            while event < output.events.count, output.events[event].commandIndex == commandIndex { event += 1 }
            if header.kind == InternalCommand.expireSession.rawValue || header.kind == OpCode.closeSession.rawValue {
                let fields: Logger.Metadata = [
                    "session": "\(hexadecimal(header.session))", "user": "server",
                    "operation": "ephemeralZNodeDeletionOnSessionCloseOrExpire", "result": "success",
                ]
                pending.append(.forDeletions(fields, events: firstEvent..<event))
            } else if result < output.results.count, output.results[result].commandIndex == commandIndex,
                output.results[result].outcome == .executed
            {
                var happened = Happened()
                for index in firstEvent..<event { happened.note(output.events[index], output) }
                var who = Self.users(proposal.extracting(command.identities))
                who["session"] = "\(hexadecimal(header.session))"
                note(output.results[result], output, proposal.extracting(command.body), happened, by: who)
            }
        }
    }

    func continueWork(_ output: ApplyOutput) -> Bool {
        for _ in 0..<Self.lineCountPerStep {
            switch pending.popFirst() {
            case nil: return true
            case .one(let fields): write(fields)
            case .forPaths(let fields, var paths):
                guard let path = paths.popFirst() else { continue }
                write(fields.merging(["znode": "\(path)"]) { $1 })
                if !paths.isEmpty { pending.prepend(.forPaths(fields, paths)) }
            case .forDeletions(let fields, var events):
                guard let index = events.popFirst() else { continue }
                let event = output.events[index]
                if event.type == .nodeDeleted {
                    write(fields.merging(["znode": "\(Self.text(output.path(of: event)))"]) { $1 })
                }
                pending.prepend(.forDeletions(fields, events: events))
            }
        }
        return pending.isEmpty
    }

    /// The paths that a command created and deleted, in the order of its operations.
    private struct Happened {
        var created: [String] = []
        var deleted: [String] = []
        private var (nextCreated, nextDeleted) = (0, 0)

        mutating func note(_ event: TreeEvent, _ output: ApplyOutput) {
            if event.type == .nodeCreated { created.append(AuditLog.text(output.path(of: event))) }
            if event.type == .nodeDeleted { deleted.append(AuditLog.text(output.path(of: event))) }
        }

        /// The paths that the next operation changed; empty if it succeeded without a change.
        mutating func take(_ effect: WriteOperation.Effect, _ path: String) -> ArraySlice<String> {
            if effect == .create {
                guard nextCreated < created.count, created[nextCreated] == path else { return [] }
                nextCreated += 1
                return [path]
            }
            guard effect == .delete || effect == .deleteSubtree else { return [path] }
            let start = nextDeleted
            guard start < deleted.count, deleted[start] == path || deleted[start].hasPrefix(path + "/") else {
                return []
            }
            // A recursive delete lists the descendants first.
            while nextDeleted < deleted.count, deleted[nextDeleted] != path { nextDeleted += 1 }
            nextDeleted = min(nextDeleted + 1, deleted.count)
            return deleted[start..<nextDeleted]
        }
    }

    /// Writes one line for a change. A multi gets one line per change, or a single line if it failed.
    private func note(
        _ result: CommandResult, _ output: ApplyOutput, _ body: RawSpan, _ happened: Happened,
        by who: Logger.Metadata
    ) {
        let request = OpCode(rawValue: result.kind)
        var (operations, answer) = (RequestOperations(request, body: body), JuteReader(output.body(of: result)))
        var (changes, effects): ([Logger.Metadata], [WriteOperation.Effect]) = ([], [])
        while let operation = operations.next() {
            guard var change = try? Self.change(operation, in: body) else { return }
            var told = operation.code
            if request == .multi {
                guard let header = try? MultiHeader(from: &answer) else { return }
                told = header.operation
                if told == .error { change = ["operation": "multiOperation"] }
            }
            guard result.error == .ok, told != .error else {
                change["result"] = "failure"
                return pending.append(.one(who.merging(change) { $1 }))
            }
            if told.isCreate, let path = try? answer.string() { change["znode"] = "\(Self.text(path))" }
            if told == .create2 || told == .setData { _ = try? Stat(from: &answer) }
            changes.append(change)
            effects.append(operation.effect)
        }
        write(changes, of: effects, happened, by: who)
    }

    /// Records the changes that took effect. Some operations, such as `createIfNotExists`, can succeed without a
    /// change.
    private func write(
        _ changes: [Logger.Metadata], of effects: [WriteOperation.Effect], _ happened: Happened, by who: Logger.Metadata
    ) {
        var happened = happened
        for (change, effect) in zip(changes, effects) where !change.isEmpty {
            let paths = happened.take(effect, change["znode"]?.description ?? "")
            pending.append(.forPaths(who.merging(change) { $1 }.merging(["result": "success"]) { $1 }, paths))
        }
    }

    func write(_ fields: Logger.Metadata) { logger.info("audit", metadata: fields) }

    // MARK: Fields

    /// The audit fields of a request; empty for a request that changes nothing.
    private static func change(_ operation: RequestOperations.Element, in body: RawSpan) throws -> Logger.Metadata {
        var reader = JuteReader(body.extracting(operation.fields))
        let path = text(body.extracting(operation.path))
        switch operation.effect {
        case .create:
            let flags = try CreateRequest(from: &reader, hasTTL: false).flags
            let mode = operation.code == .createContainer ? .container : CreateMode(rawValue: flags)
            return ["operation": "create", "znode": "\(path)", "znode_type": "\(mode?.auditName ?? "unknown")"]
        case .setData: return ["operation": "setData", "znode": "\(path)"]
        case .delete, .deleteSubtree: return ["operation": "delete", "znode": "\(path)"]
        case .setACL:
            let request = try SetACLRequest(from: &reader)
            var list = JuteReader(request.acl)
            let entries = try ACL(from: &list).entries.map { entry in
                let letters = zip("rwcda", 0...).filter { entry.permissions.rawValue >> $0.1 & 1 != 0 }.map(\.0)
                // Hide the secret: a digest is a fast hash of a password, and is often the password itself by mistake.
                // The same applies to the ID of an `auth` entry.
                let isPlain = ["world", "ip", "x509"].contains(String(decoding: entry.scheme, as: UTF8.self))
                let user = Array(entry.id.prefix { $0 != UInt8(ascii: ":") })
                let id = isPlain || user == entry.id ? entry.id : user + Array(":x".utf8)
                return String(decoding: entry.scheme + [UInt8(ascii: ":")] + id, as: UTF8.self) + ":"
                    + String(letters)
            }
            return ["operation": "setAcl", "znode": "\(path)", "acl": "\(entries.joined(separator: ","))"]
        case .none: return operation.code == .reconfig ? ["operation": "reconfig", "znode": "/zookeeper/config"] : [:]
        case .check, .checkAbsence: return [:]
        }
    }

    /// The `user` and `ip` fields: the authenticated names and the client's address.
    private static func users(_ identities: RawSpan) -> Logger.Metadata {
        guard var reader = try? Identities.Reader(identities) else { return [:] }
        let address =
            (try? SocketAddress(packedIPAddress: ByteBuffer(bytes: [UInt8](copying: reader.address)), port: 0))?
            .ipAddress
        var names: [String] = []
        while let identity = try? reader.next() {
            let (scheme, id) = (text(identity.scheme), [UInt8](copying: identity.id))
            var shown = ClientIdentities.Identity(scheme: Array(scheme.utf8), id: id).name
            // Credentials without a colon may be a bare password, so they are hidden.
            if scheme == "digest", Authenticator.isDigestIdentity(id, of: shown) { shown = Array("x".utf8) }
            let escaped = shown.flatMap {
                $0 == UInt8(ascii: ",") || $0 == UInt8(ascii: "\\") ? [UInt8(ascii: "\\"), $0] : [$0]
            }
            let name = String(decoding: escaped, as: UTF8.self)
            // Digest names appear without their scheme, and a client chooses its digest name freely. That is safe,
            // because the name contains no colon, so it cannot imitate a verified identity of the form `scheme:name`.
            let known = scheme == "super" ? scheme : scheme == "digest" && name != "super" ? name : "\(scheme):\(name)"
            if !names.contains(known) { names.append(known) }
        }
        if let address { names.append(address) }
        return ["user": "\(names.joined(separator: ","))", "ip": "\(address ?? "")"]
    }

    fileprivate static func text(_ bytes: RawSpan) -> String {
        String(decoding: [UInt8](copying: bytes), as: UTF8.self)
    }
}

extension CreateMode {
    fileprivate var auditName: String {
        switch self {
        case .persistent: "persistent"
        case .ephemeral: "ephemeral"
        case .persistentSequential: "persistent_sequential"
        case .ephemeralSequential: "ephemeral_sequential"
        case .container: "container"
        case .persistentWithTTL: "persistent_with_ttl"
        case .persistentSequentialWithTTL: "persistent_sequential_with_ttl"
        }
    }
}
