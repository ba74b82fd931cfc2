import CoreTypes
import ZooKeeperWire

/// Encodes the history's operations as wire requests, and decodes replies as results.
enum RequestCoding {
    /// Appends the body of a request.
    ///
    /// - Parameter paddingByteCount: the number of padding bytes after the number encoded in the data.
    static func append(
        _ actions: ArraySlice<Action>, isMulti: Bool, paths: PathTable, paddingByteCount: Int, mutant: Mutant?,
        to body: ByteBuilder
    ) -> OpCode {
        var last = OpCode.multi
        for action in actions {
            let operation = operation(of: action)
            if isMulti { MultiHeader(operation: operation, error: ErrorCode(rawValue: -1)).encode(into: body) }
            append(action, paths.text(of: action.path), paddingByteCount, mutant, to: body)
            if !isMulti { last = operation }
        }
        if isMulti { MultiHeader.end.encode(into: body) }
        return last
    }

    static func operation(of action: Action) -> OpCode {
        switch action.kind {
        case .create: .create
        case .set: .setData
        case .delete: .delete
        case .check: .check
        case .get: .getData
        case .exists: .exists
        case .children: .getChildren2
        }
    }

    private static func append(
        _ action: Action, _ path: String, _ paddingByteCount: Int, _ mutant: Mutant?, to body: ByteBuilder
    ) {
        let version = mutant == .versionIgnored ? -1 : action.version
        switch action.kind {
        case .create:
            let isEphemeral = action.isEphemeral && mutant != .ephemeralPersistent
            let mode: CreateMode =
                switch (isEphemeral, action.isSequential) {
                case (false, false): .persistent
                case (true, false): .ephemeral
                case (false, true): .persistentSequential
                case (true, true): .ephemeralSequential
                }
            body.append(createRequest: path, data: data(action.content, paddingByteCount), mode: mode)
        case .set:
            body.append(setDataRequest: path, data: data(action.content, paddingByteCount), version: version)
        case .delete, .check: body.append(deleteRequest: path, version: version)
        case .get, .exists, .children: break
        }
    }

    private static func data(_ content: UInt64, _ paddingByteCount: Int) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: content >> (8 * UInt64($0))) }
            + [UInt8](repeating: 0xA5, count: paddingByteCount)
    }

    /// Decodes the unique number that a simulated client stored in the first eight bytes of a znode's data.
    static func content(of data: [UInt8]?) -> UInt64 {
        (data ?? []).prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    // MARK: Results

    /// Decodes the result of a read, and the names of a list. Returns nil if the read has failed or the body is malformed.
    static func result(
        ofRead action: Action, error: ErrorCode, body: RawSpan, paths: inout PathTable
    ) -> (result: ActionResult, names: [String]?)? {
        guard error == .ok else {
            return error.rawValue < ErrorCode.apiError.rawValue ? (ActionResult(error), nil) : nil
        }
        var reader = JuteReader(body)
        var (data, names): ([UInt8], [String]) = ([], [])
        do throws(JuteError) {
            if action.kind == .get { data = [UInt8](copying: try reader.string()) }
            for _ in 0..<(action.kind == .children ? try reader.vectorCount(elementByteCountMin: 4) ?? 0 : 0) {
                names.append(String(decoding: [UInt8](copying: try reader.string()), as: UTF8.self))
            }
            var result = ActionResult(try Stat(from: &reader))
            if action.kind == .get { result.content = content(of: data) }
            guard action.kind == .children else { return (result, nil) }
            let parent = paths.text(of: action.path)
            for name in names {
                let child = paths.number(of: (parent == "/" ? "/" : parent + "/") + name)
                result.childrenDigest &+= paths.digest(of: child)
            }
            result.childCount = Int32(names.count)
            return (result, names)
        } catch {
            return nil
        }
    }

    /// Decodes the results of a write; nil if the body is not a valid reply to it.
    static func results(
        of actions: ArraySlice<Action>, isMulti: Bool, error: ErrorCode, body: RawSpan, paths: inout PathTable
    ) -> [ActionResult]? {
        if error != .ok { return actions.map { _ in ActionResult(error) } }
        var reader = JuteReader(body)
        var results: [ActionResult] = []
        do {
            for action in actions {
                var kind: OpCode?
                if isMulti { kind = try MultiHeader(from: &reader).operation }
                if kind == .error {
                    results.append(ActionResult(ErrorCode(rawValue: try reader.int32())))
                } else {
                    results.append(try result(of: action, &reader, &paths))
                }
            }
        } catch {
            return nil
        }
        return results
    }

    @_lifetime(reader: copy reader)
    private static func result(
        of action: Action, _ reader: inout JuteReader, _ paths: inout PathTable
    ) throws(JuteError) -> ActionResult {
        switch action.kind {
        case .create:
            var result = ActionResult()
            let name = String(decoding: [UInt8](copying: try reader.requiredString()), as: UTF8.self)
            guard name.hasPrefix("/") else { throw JuteError(.unreasonableLength(0), offset: reader.offset) }
            result.created = paths.number(of: name)
            return result
        case .set: return ActionResult(try Stat(from: &reader))
        case .delete, .check, .get, .exists, .children: return ActionResult()
        }
    }
}

extension ActionResult {
    /// Takes the result fields from a stat.
    init(_ stat: Stat) {
        self.init()
        version = stat.version
        czxid = Zxid(rawValue: UInt64(bitPattern: stat.czxid))
        mzxid = Zxid(rawValue: UInt64(bitPattern: stat.mzxid))
        cversion = stat.cversion
        owner = SessionID(rawValue: UInt64(bitPattern: stat.ephemeralOwner))
        childCount = stat.numChildren
    }
}
