/// The parent of a collection's records, or of the entries of an index. A missing parent has no children.
struct CollectionDirectory {
    let path: String
    let bytes: [UInt8]

    init(_ path: String) {
        self.path = path
        bytes = Array(path.utf8)
    }

    func bytes(of child: EncodedKey) -> [UInt8] {
        var full: [UInt8] = []
        full.reserveCapacity(bytes.count + 1 + child.bytes.count)
        full += bytes
        full.append(UInt8(ascii: "/"))
        full += child.bytes
        return full
    }

    func path(of child: EncodedKey) -> String { String(utf8: bytes(of: child)) }

    nonisolated(nonsending) func names(
        _ bounds: NameBounds = NameBounds(), limit: Int, descending: Bool = false, in reader: any ZnodeReader
    ) async throws -> [String] {
        do throws(any Error) {
            return try await reader.childNames(
                of: path, after: bounds.after.map(String.init(utf8:)), before: bounds.before.map(String.init(utf8:)),
                limit: limit, descending: descending)
        } catch AviaryError.Code.noNode {
            return []
        }
    }

    nonisolated(nonsending) func values(
        _ bounds: NameBounds = NameBounds(), limit: Int, descending: Bool = false, in reader: any ZnodeReader
    ) async throws -> [ZnodeValue] {
        let names = try await names(bounds, limit: limit, descending: descending, in: reader)
        return try await reader.find(names.map(path.appendingName)).compactMap { $0 }
    }
}

extension EncodedKey {
    init(name: String) { self.init(bytes: Array(name.utf8)) }

    /// The record that an index entry names; nil if its data is not a znode name.
    init?(entryData data: [UInt8]?) {
        guard let data, !data.isEmpty, !data.contains(UInt8(ascii: "/")) else { return nil }
        let isPlain = data[0] != UInt8(ascii: ".") && data.allSatisfy { (32..<127).contains($0) }
        guard isPlain || (try? ("/" + String(utf8: data)).checkPath()) != nil else { return nil }
        self.init(bytes: data)
    }
}
