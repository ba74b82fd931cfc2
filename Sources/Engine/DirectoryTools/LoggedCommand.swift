package import CoreTypes
internal import ZnodeTree
package import ZooKeeperWire

/// A command from the transaction log, decoded for display.
package struct LoggedCommand: Sendable {
    /// One operation on one znode. A multi has several.
    package struct Operation: Sendable, Equatable {
        /// `create`, `set`, `delete`, `check`, `check absence` or `set access`.
        package var name: String
        package var path: [UInt8]
        /// The size of the operation's data.
        package var byteCount: Int?
        /// The expected version, or nil for any version.
        package var version: Int32?
        /// Whether it also deletes the descendants.
        package var isRecursive = false
    }

    package var slot: Slot
    package var ballot: Ballot
    /// The leader's timestamp.
    package var time: WallClockTime
    package var session: SessionID
    package var kind: Kind
    package var operations: [Operation] = []
    /// The command's result, or nil if it was not replayed.
    package var result: Result?
    /// The client's IP address in network order. Empty for an embedded store and for the server's own commands.
    package private(set) var address: [UInt8] = []
    /// The client's authenticated identities, each as `scheme:name`.
    package private(set) var identities: [String] = []

    package enum Kind: String, Sendable, CaseIterable {
        case create, set, delete, access, multi, open, attach, close, expire, reap, membership
        case noOp = "no-op"
        /// A command that this version cannot decode.
        case unknown
    }

    package struct Result: Sendable, Equatable {
        /// Nil if the command was rejected before execution, because it was a duplicate or its session had ended.
        package var zxid: Zxid?
        package var error: ErrorCode
    }

    /// Decodes a command from its proposal.
    init(_ command: CommandReader.Command, in proposal: RawSpan, _ slot: Slot, _ ballot: Ballot, _ time: WallClockTime)
    {
        self.slot = slot
        self.ballot = ballot
        self.time = time
        session = command.header.session
        let body = proposal.extracting(command.body)
        switch InternalCommand(rawValue: command.header.kind) {
        case .openSession: kind = .open
        case .attachSession: kind = .attach
        case .expireSession: kind = .expire
        case .reap:
            kind = .reap
            if body.byteCount >= 8 {
                let path = [UInt8](copying: body.extracting(8..<body.byteCount))
                operations = [Operation(name: "delete", path: path)]
            }
        case .noOp: kind = .noOp
        case .changeMembership, .setServers: kind = .membership
        case nil: kind = .unknown
        }
        guard InternalCommand(rawValue: command.header.kind) == nil else { return }
        let operation = OpCode(rawValue: command.header.kind)
        if operation == .closeSession {
            kind = .close
        } else if operation == .reconfig {
            kind = .membership
        } else if operation == .multi {
            kind = .multi
            operations = Self.operations(ofMulti: body)
        } else {
            var reader = JuteReader(body)
            guard let read = try? Self.read(operation, &reader) else { return }
            operations = [read]
            kind = Self.kinds[read.name] ?? .unknown
        }
    }

    /// Whether the command is of this kind, or is a multi with such an operation.
    func includes(_ wanted: Kind) -> Bool {
        kind == wanted || kind == .multi && operations.contains { Self.kinds[$0.name] == wanted }
    }

    /// Sets `address` and `identities` from their encoding in the command.
    mutating func identify(_ bytes: RawSpan) {
        guard var reader = try? Identities.Reader(bytes) else { return }
        address = [UInt8](copying: reader.address)
        while let identity = try? reader.next() {
            let scheme = String(decoding: [UInt8](copying: identity.scheme), as: UTF8.self)
            // The rest of a digest ID is the hash of a password.
            let name = [UInt8](copying: identity.id).prefix { scheme != "digest" || $0 != UInt8(ascii: ":") }
            let text = name.isEmpty ? scheme : "\(scheme):\(String(decoding: name, as: UTF8.self))"
            if !identities.contains(text) { identities.append(text) }
        }
    }

    private static let kinds: [String: Kind] = [
        "create": .create, "set": .set, "delete": .delete, "set access": .access,
    ]

    private static func operations(ofMulti body: RawSpan) -> [Operation] {
        var reader = JuteReader(body)
        var found: [Operation] = []
        while let header = try? MultiHeader(from: &reader), !header.isDone,
            let operation = try? read(header.operation, &reader)
        {
            found.append(operation)
        }
        return found
    }

    @_lifetime(reader: copy reader)
    private static func read(_ operation: OpCode, _ reader: inout JuteReader) throws -> Operation {
        func make(_ name: String, _ path: RawSpan, _ version: Int32 = -1, bytes: Int? = nil) -> Operation {
            Operation(
                name: name, path: [UInt8](copying: path), byteCount: bytes, version: version == -1 ? nil : version)
        }
        switch operation {
        case .create, .create2, .createContainer, .createTTL, .createIfNotExists:
            let request = try CreateRequest(from: &reader, hasTTL: operation == .createTTL)
            return make("create", request.path, bytes: request.data?.byteCount ?? 0)
        case .setData:
            let request = try SetDataRequest(from: &reader)
            return make("set", request.path, request.version, bytes: request.data?.byteCount ?? 0)
        case .delete, .tryRemove, .removeRecursive:
            let request = try DeleteRequest(from: &reader)
            var made = make("delete", request.path, operation == .removeRecursive ? -1 : request.version)
            made.isRecursive = operation == .removeRecursive
            return made
        case .checkNotExists:
            return make("check absence", try DeleteRequest(from: &reader).path)
        case .checkRead:
            let request = try CheckReadRequest(from: &reader)
            return make(request.condition.presence == .absent ? "check absence" : "check", request.path)
        case .checkStat:
            let request = try CheckStatRequest(from: &reader)
            return make("check", request.path, request.version)
        case .check:
            let request = try DeleteRequest(from: &reader)
            return make("check", request.path, request.version)
        case .setACL:
            let request = try SetACLRequest(from: &reader)
            return make("set access", request.path, request.version)
        default: throw JuteError(.unreasonableCount(operation.rawValue), offset: reader.offset)
        }
    }
}
