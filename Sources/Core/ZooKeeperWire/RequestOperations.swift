internal import CoreTypes

/// Iterates over the operations of a request: those of a `multi` or a `multiRead`, or else the request itself.
///
/// The iteration ends before an operation that is malformed, or that its request cannot hold.
package struct RequestOperations: ~Escapable {
    package struct Element {
        package let code: OpCode
        package let traits: OperationTraits
        /// The position of the operation's fields in the request's body.
        package let fields: Range<Int>
        /// The position of its path; empty if it has none.
        package let path: Range<Int>

        package var effect: WriteOperation.Effect { traits.write?.effect ?? .none }
    }

    private let body: RawSpan
    private var reader: JuteReader
    private let request: OpCode
    private var isEnded = false
    /// Whether the iteration has ended early.
    package private(set) var isMalformed = false

    @_lifetime(copy body)
    package init(_ request: OpCode, body: RawSpan) {
        self.request = request
        self.body = body
        reader = JuteReader(body)
    }

    @_lifetime(self: copy self)
    package mutating func next() -> Element? {
        guard !isEnded else { return nil }
        do throws(JuteError) {
            guard request == .multi || request == .multiRead else {
                isEnded = true
                return try take(request, request.traits)
            }
            let header = try MultiHeader(from: &reader)
            isEnded = header.isDone
            guard !isEnded else { return nil }
            let traits = header.operation.traits
            if traits.container == (request == .multi ? .multi : .multiRead) {
                return try take(header.operation, traits)
            }
        } catch {}
        (isEnded, isMalformed) = (true, true)
        return nil
    }

    @_lifetime(self: copy self)
    private mutating func take(_ code: OpCode, _ traits: OperationTraits) throws(JuteError) -> Element {
        let start = reader.offset
        switch traits.layout {
        case .other: return Element(code: code, traits: traits, fields: start..<body.byteCount, path: start..<start)
        case .path, .pathAndWatch: _ = try PathRequest(from: &reader, hasWatch: traits.layout == .pathAndWatch)
        case .pathAndNumber: _ = try PathNumberRequest(from: &reader)
        case .list, .listWithData: _ = try ListRequest(from: &reader, hasData: traits.layout == .listWithData)
        case .create, .createWithTTL: _ = try CreateRequest(from: &reader, hasTTL: traits.layout == .createWithTTL)
        case .setData: _ = try SetDataRequest(from: &reader)
        case .setACL: _ = try SetACLRequest(from: &reader)
        case .checkStat: _ = try CheckStatRequest(from: &reader)
        case .checkRead: _ = try CheckReadRequest(from: &reader)
        case .checkRange:
            _ = try reader.requiredString()
            _ = try RangeCondition(from: &reader)
        }
        let pathEnd = start + 4 + max(Int(body.integer(bigEndianAt: start, Int32.self)), 0)
        return Element(code: code, traits: traits, fields: start..<reader.offset, path: start + 4..<pathEnd)
    }
}
