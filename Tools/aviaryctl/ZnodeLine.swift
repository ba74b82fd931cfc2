import CoreTypes
import FoundationEssentials
import ReplicaEngine
import ZnodeTree
import ZooKeeperMigration
import ZooKeeperWire

/// One line in the format that `ZnodeRecord` writes. Only the path is required.
struct ZnodeLine: Decodable, Hashable {
    struct Access: Decodable, Hashable {
        var scheme: String
        var id: String
        var permissions: String
    }

    var path: String
    var data: String?
    var dataBase64: String?
    var session: String?
    var container: Bool?
    var ttlMs: Int64?
    var czxid: UInt64?
    var mzxid: UInt64?
    var pzxid: UInt64?
    var ctimeMs: Int64?
    var mtimeMs: Int64?
    var version: Int32?
    var cversion: Int32?
    var children: Int32?
    var aversion: Int32?
    var acl: [Access]?

    /// A key that matches any field.
    private struct Field: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    /// A line, with the first of its fields that decoding would drop.
    private struct Checked: Decodable {
        private static let known = Set(Mirror(reflecting: ZnodeLine(path: "")).children.compactMap(\.label))

        let line: ZnodeLine
        let unknown: String?

        init(from decoder: any Decoder) throws {
            line = try ZnodeLine(from: decoder)
            let names = try decoder.container(keyedBy: Field.self).allKeys.map(\.stringValue)
            unknown = names.filter { !Self.known.contains($0) }.min()
        }
    }

    /// Skips blank lines. Returns nil at the end of the file.
    static func next(in lines: inout LineReader) throws(EngineError) -> ZnodeLine? {
        while let text = try lines.next() {
            if !text.allSatisfy(\.isWhitespace) { return try read(text, at: lines.place) }
        }
        return nil
    }

    private static func read(_ line: String, at place: String) throws(EngineError) -> ZnodeLine {
        let flaw: String
        do {
            let decoder = JSONDecoder()
            decoder.keyDecodingStrategy = .convertFromSnakeCase
            let checked = try decoder.decode(Checked.self, from: Data(line.utf8))
            guard let found = checked.unknown.map({ "the field \(shown($0.utf8)) is unknown" }) ?? checked.line.flaw
            else {
                return checked.line
            }
            flaw = found
        } catch {
            let isCutOff = line.hasPrefix("{") && !line.reversed().drop(while: \.isWhitespace).starts(with: "}")
            flaw =
                isCutOff
                ? "the object is cut off; check that its dump succeeded, and write one object per line"
                : reason(for: error)
        }
        throw EngineError(
            .damaged, "\(place): invalid znode: \(flaw); expected the format of \"aviaryctl store dump --json\"")
    }

    /// Describes a value that an import would drop.
    private var flaw: String? {
        if data != nil, dataBase64 != nil { return "it has both data and data_base64" }
        if ttlMs != nil, owner.ttlMilliseconds == nil { return "ttl_ms is out of range, or set for a container" }
        let letters = (acl ?? []).flatMap(\.permissions)
        return letters.allSatisfy { "cdrwa".contains($0) } ? nil : "a permission is not one of the letters cdrwa"
    }

    /// Describes a decoding error without the names of Swift types.
    private static func reason(for error: any Error) -> String {
        switch error as? DecodingError {
        case .keyNotFound(let key, _)?: return "the field \(key.stringValue) is missing"
        case .typeMismatch(_, let context)?, .valueNotFound(_, let context)?:
            guard let key = context.codingPath.last else { return "the line is not a JSON object" }
            return "the field \(key.stringValue) has the wrong type"
        default: return "the line is not valid JSON, or a number is out of range; write one object per line"
        }
    }

    func bytes(at place: String) throws(EngineError) -> [UInt8]? {
        guard let dataBase64 else { return data.map { Array($0.utf8) } }
        guard let bytes = Data(base64Encoded: dataBase64) else {
            throw EngineError(.damaged, "\(place): data_base64 is not valid Base64")
        }
        return [UInt8](bytes)
    }

    var owner: ZnodeOwner {
        container == true ? .container : ttlMs.flatMap { ZnodeOwner(ttlMilliseconds: $0) } ?? .none
    }

    /// The ACL, if a client could set it.
    func validACL(at place: String) throws(EngineError) -> [ACLEntry] {
        let entries = aclEntries
        guard (1...Limits.aclEntryCountMax).contains(entries.count) else {
            throw EngineError(
                .damaged,
                "\(place): acl must have 1 to \(Limits.aclEntryCountMax) entries; leave it out to allow everyone")
        }
        guard let entry = entries.first(where: { !ZnodeTree.accepts($0) }) else { return entries }
        throw EngineError(
            .damaged,
            "\(place): the ACL scheme \"\(shown(entry.scheme))\" is unknown, or its ID is invalid; correct the entry")
    }

    private var aclEntries: [ACLEntry] {
        guard let acl else { return ACL.worldAnyoneAll.entries }
        return acl.map { entry in
            ACLEntry(
                permissions: Permissions(letters: entry.permissions), scheme: Array(entry.scheme.utf8),
                id: Array(entry.id.utf8))
        }
    }

    /// The sequence counter, if the line gives it. Without `children`, `cversion` is a safe upper bound.
    var counter: Int32? {
        guard let cversion else { return nil }
        return SequenceCounter.of(cversion: cversion, childCount: Int(children ?? max(cversion, 0)))
    }

    /// Sets the fields that a line without `czxid` gives. No znode is changed before its creation.
    func amend(_ stat: inout ImportedStat) {
        guard czxid == nil else { return }
        if let version { stat.version = version }
        if let aversion { stat.aversion = aversion }
        if let time = ctimeMs ?? mtimeMs { stat.ctime = WallClockTime(rawValue: time) }
        if let time = mtimeMs ?? ctimeMs { stat.mtime = WallClockTime(rawValue: time) }
        if let mzxid { stat.mzxid = Zxid(rawValue: mzxid) }
        if let pzxid { stat.pzxid = Zxid(rawValue: pzxid) }
        stat.czxid = min(stat.czxid, stat.mzxid, stat.pzxid)
    }

    /// The imported Stat, or nil if the line has no `czxid` and the znode gets a new Stat.
    var stat: ImportedStat? {
        guard let czxid else { return nil }
        return ImportedStat(
            czxid: Zxid(rawValue: czxid), mzxid: Zxid(rawValue: mzxid ?? czxid), pzxid: Zxid(rawValue: pzxid ?? czxid),
            ctime: WallClockTime(rawValue: ctimeMs ?? 0), mtime: WallClockTime(rawValue: mtimeMs ?? ctimeMs ?? 0),
            version: version ?? 0, createCount: counter ?? 0, aversion: aversion ?? 0, owner: owner)
    }
}
