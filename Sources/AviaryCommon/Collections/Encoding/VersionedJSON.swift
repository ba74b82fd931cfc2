/// A record's JSON, and the version of the collection that wrote it (article *CollectionFormat*).
///
/// The version is part of the data, so that it survives restores and reaches the change feed.
package struct VersionedJSON {
    package static let versionName = #""$aviary.version""#
    private static let valueName = #""$aviary.value""#
    private static let start = Array("{\(versionName):".utf8)

    package private(set) var version = 1
    private(set) var json: [UInt8]

    init(_ json: [UInt8], version: Int) {
        self.json = json
        self.version = version
    }

    package init(stored data: [UInt8]) {
        json = data
        guard Self.mayHaveVersion(data[...]) else { return }
        let digits = data.dropFirst(Self.start.count).prefix { $0 != UInt8(ascii: ",") }
        let rest = data[digits.endIndex...].dropFirst()
        if data.starts(with: Self.start), let number = Int(String(decoding: digits, as: UTF8.self)),
            !Self.mayHaveVersion(rest)
        {
            version = number
            json = [UInt8(ascii: "{")] + rest
        } else if var members = CanonicalJSON(data)?.members,
            let text = members.removeValue(forKey: Array(Self.versionName.utf8))?.text,
            let number = Int(String(utf8: text))
        {
            version = number
            json = members[Array(Self.valueName.utf8)]?.text ?? CanonicalJSON.object(members.mapValues(\.text))
        }
    }

    /// What precedes the members of the usual record of a version, in place of its brace.
    static func prefix(version: Int) -> [UInt8] { version > 1 ? start + "\(version),".utf8 : [] }

    var data: [UInt8] {
        let names =
            Self.mayHaveVersion(json[...]) ? CanonicalJSON(json)?.members?.keys.map(String.init(utf8:)) ?? [] : []
        let usesReservedName = names.contains(Self.versionName) || names.contains(Self.valueName)
        guard version > 1 || usesReservedName else { return json }
        guard json.starts(with: #"{""#.utf8), !usesReservedName else {
            return Self.start + "\(version),\(Self.valueName):".utf8 + json + "}".utf8
        }
        return Self.prefix(version: version) + json.dropFirst()
    }

    private static func mayHaveVersion(_ data: ArraySlice<UInt8>) -> Bool {
        guard data.withUnsafeBufferPointer({ $0.contains(UInt8(ascii: "$")) }) else { return false }
        var rest = data
        while let index = rest.firstIndex(of: UInt8(ascii: "$")) {
            rest = rest[(index + 1)...]
            if rest.starts(with: "aviary.".utf8) { return true }
        }
        return false
    }
}
