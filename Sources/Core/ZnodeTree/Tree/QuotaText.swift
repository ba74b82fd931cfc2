internal import CoreTypes

/// The names that make up a quota.
struct QuotaName {
    static let limits = QuotaName("zookeeper_limits")
    static let stats = QuotaName("zookeeper_stats")
    /// The name of `/zookeeper/quota`.
    static let directory = QuotaName("quota")
    /// The prefix of all quota paths.
    static let root = QuotaName("/zookeeper/quota/")

    private let text: StaticString

    private init(_ text: StaticString) { self.text = text }

    var bytes: RawSpan {
        @_lifetime(immortal)
        get {
            let span = unsafe RawSpan(_unsafeStart: UnsafeRawPointer(text.utf8Start), byteCount: text.utf8CodeUnitCount)
            return unsafe _overrideLifetime(span, copying: ())
        }
    }
}

/// The parsed data of a quota znode, such as `count=10,bytes=-1=;byteHardLimit=100;countHardLimit=20`. A missing or
/// non-numeric field is -1, which means no limit.
struct QuotaValues {
    var nodeCount: Int64 = -1
    var byteCount: Int64 = -1
    var nodeCountHardMax: Int64 = -1
    var byteCountHardMax: Int64 = -1

    init(_ data: RawSpan) {
        var start = 0
        for end in 0...data.byteCount {
            guard
                end == data.byteCount || data.byte(at: end) == UInt8(ascii: ",")
                    || data.byte(at: end) == UInt8(ascii: ";")
            else { continue }
            note(data.extracting(start..<end))
            start = end + 1
        }
    }

    private mutating func note(_ field: RawSpan) {
        var equalsSign = 0
        while equalsSign < field.byteCount, field.byte(at: equalsSign) != UInt8(ascii: "=") { equalsSign += 1 }
        guard equalsSign < field.byteCount else { return }
        let name = field.extracting(0..<equalsSign)
        let value = Self.number(field.extracting((equalsSign + 1)...))
        if name.equals("count") { nodeCount = value }
        if name.equals("bytes") { byteCount = value }
        if name.equals("countHardLimit") { nodeCountHardMax = value }
        if name.equals("byteHardLimit") { byteCountHardMax = value }
    }

    /// Parses a non-negative number that ends at an equals sign or at the end of the text; -1 if it is invalid.
    /// ZooKeeper appends an equals sign to the soft limits for backward compatibility.
    private static func number(_ text: RawSpan) -> Int64 {
        var value: Int64 = 0
        for offset in 0..<text.byteCount {
            let byte = text.byte(at: offset)
            if byte == UInt8(ascii: "="), offset > 0 { break }
            guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) else { return -1 }
            let (product, isOver) = value.multipliedReportingOverflow(by: 10)
            let (sum, isOverToo) = product.addingReportingOverflow(Int64(byte - UInt8(ascii: "0")))
            guard !isOver, !isOverToo else { return -1 }
            value = sum
        }
        return text.byteCount == 0 ? -1 : value
    }
}

extension ZnodeTree.QuotaUsage {
    var text: [UInt8] { Array("count=\(nodeCount),bytes=\(byteCount)".utf8) }
}

extension RawSpan {
    /// Whether the path is `/zookeeper` or one of its descendants. Such znodes count towards no quota.
    var isSystemPath: Bool {
        equals("/zookeeper") || byteCount > 11 && extracting(first: 11).equals("/zookeeper/")
    }
}
