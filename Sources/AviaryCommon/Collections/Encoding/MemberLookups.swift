/// The members of a JSON text that a type's decoder has looked up, by the indexes of their values.
final class MemberLookups {
    var members: Set<Int> = []

    /// Removes the members that a type encodes but never decodes, such as a constant or a computed property. They differ from
    /// unknown members and from values with a fallback in that the program alone determines them.
    ///
    /// - Parameter encoded: records as the type encodes them.
    static func removeEncodeOnly<Record: Decodable>(of type: Record.Type, from stored: [UInt8], encoded: [[UInt8]])
        -> [UInt8]
    {
        let encodeOnly = Set(encoded.flatMap { ignored(by: type, in: $0)?.members.map(\.names) ?? [] })
        guard !encodeOnly.isEmpty, let (document, members) = ignored(by: type, in: stored) else { return stored }
        let omitted = Set(members.filter { encodeOnly.contains($0.names) }.map(\.index))
        return CanonicalJSON.text(of: document, omitting: omitted)
    }

    /// Removes the members that a type never looks up. Returns nil if it cannot decode the text.
    static func removeIgnored<Record: Decodable>(by type: Record.Type, from text: [UInt8]) -> [UInt8]? {
        ignored(by: type, in: text).map { CanonicalJSON.text(of: $0.document, omitting: Set($0.members.map(\.index))) }
    }

    /// - Returns: each ignored member with the names that lead to it. Nil if the type cannot decode the text.
    private static func ignored<Record: Decodable>(by type: Record.Type, in text: [UInt8])
        -> (document: JSONDocument, members: [(index: Int, names: [String])])?
    {
        let lookups = MemberLookups()
        guard let document = JSONDocument(text, lookups: lookups), (try? document.value(type, at: 0)) != nil else {
            return nil
        }
        var members: [(index: Int, names: [String])] = []
        func visit(_ index: Int, _ names: [String]) {
            let kind = document.tokens[index].kind
            guard kind == .object || kind == .array else { return }
            for item in document.items(of: index) {
                let path = kind == .object ? names + [(try? document.string(at: item - 1)) ?? ""] : names
                if kind == .array || lookups.members.contains(item) {
                    visit(item, path)
                } else {
                    members.append((item, path))
                }
            }
        }
        visit(0, [])
        return (document, members)
    }
}
