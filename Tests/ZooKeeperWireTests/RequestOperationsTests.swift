import CoreTypes
import Testing
import ZooKeeperWire

struct RequestOperationsTests {
    /// The code and path of each operation, and "malformed" if the iteration ends early.
    private func operations(_ request: OpCode, _ body: ByteBuilder, droppingLast count: Int = 0) -> [String] {
        let bytes = body.bytes.extracting(droppingLast: count)
        var iterator = RequestOperations(request, body: bytes)
        var found: [String] = []
        while let operation = iterator.next() {
            let path = String(decoding: [UInt8](copying: bytes.extracting(operation.path)), as: UTF8.self)
            found.append("\(operation.code.rawValue) \(path)")
        }
        return iterator.isMalformed ? found + ["malformed"] : found
    }

    /// A multi whose operations all have a path and a version.
    private func multi(_ operations: (OpCode, String)...) -> ByteBuilder {
        let body = ByteBuilder()
        for (code, path) in operations {
            body.append(bigEndian: code.rawValue)
            body.append(bigEndian: UInt8(0))
            body.append(bigEndian: Int32(-1))
            body.append(juteString: path)
            body.append(bigEndian: Int32(-1))
        }
        body.append(bigEndian: Int32(-1))
        body.append(bigEndian: UInt8(1))
        body.append(bigEndian: Int32(-1))
        return body
    }

    @Test("an ordinary request is its only operation")
    func single() {
        let body = ByteBuilder()
        body.append(pathRequest: "/a", watch: true)
        #expect(operations(.getData, body) == ["4 /a"])
        #expect(operations(.getData, body, droppingLast: 2) == ["malformed"])
    }

    @Test("a multi yields its operations in order")
    func order() {
        #expect(operations(.multi, multi((.check, "/a"), (.delete, "/b/c"))) == ["13 /a", "2 /b/c"])
        #expect(operations(.multi, multi()) == [])
    }

    @Test("the iteration ends before an operation that its request cannot hold")
    func foreign() {
        #expect(operations(.multi, multi((.delete, "/a"), (.listRecursive, "/b"))) == ["2 /a", "malformed"])
        #expect(operations(.multiRead, multi((.delete, "/a"))) == ["malformed"])
    }

    @Test("every truncation of a multi is malformed")
    func truncated() {
        let body = multi((.check, "/a"), (.delete, "/b"))
        for count in 1...body.count { #expect(operations(.multi, body, droppingLast: count).last == "malformed") }
    }

    @Test("the traits of all op codes are consistent")
    func traits() {
        for traits in (-20...2_000).map({ OpCode(rawValue: $0).traits }) {
            if traits.kind == .write || traits.container == .multi { #expect(traits.write != nil) }
            if traits.container == .multiRead { #expect(traits.write == nil && traits.readsZnodes) }
            if traits.container != .none { #expect(traits.layout != .other) }
        }
    }
}
