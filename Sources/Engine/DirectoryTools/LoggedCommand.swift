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
        /// Nil unless it is a valid create.
        var mode: CreateMode?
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
        } else {
            var all = RequestOperations(operation, body: body)
            while let next = all.next(), let read = try? Self.read(next, in: body) { operations.append(read) }
            kind = operation == .multi ? .multi : operations.first.flatMap { Self.kinds[$0.name] } ?? .unknown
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

    private static func read(_ operation: RequestOperations.Element, in body: RawSpan) throws -> Operation? {
        var reader = JuteReader(body.extracting(operation.fields))
        let path = [UInt8](copying: body.extracting(operation.path))
        func make(_ name: String, _ version: Int32 = -1, bytes: Int? = nil) -> Operation {
            Operation(name: name, path: path, byteCount: bytes, version: version == -1 ? nil : version)
        }
        switch operation.effect {
        case .create:
            let request = try CreateRequest(from: &reader, hasTTL: false)
            var create = make("create", bytes: request.data?.byteCount ?? 0)
            create.mode = CreateMode(rawValue: request.flags)
            return create
        case .setData:
            let request = try SetDataRequest(from: &reader)
            return make("set", request.version, bytes: request.data?.byteCount ?? 0)
        case .setACL: return make("set access", try SetACLRequest(from: &reader).version)
        case .delete: return make("delete", try DeleteRequest(from: &reader).version)
        case .deleteSubtree: return Operation(name: "delete", path: path, isRecursive: true)
        case .check where operation.traits.layout == .checkRead:
            return make(try CheckReadRequest(from: &reader).condition.presence == .absent ? "check absence" : "check")
        case .check where operation.traits.layout == .checkRange: return make("check")
        case .check: return make("check", try DeleteRequest(from: &reader).version)
        case .checkAbsence: return make("check absence")
        case .none: return nil
        }
    }
}
