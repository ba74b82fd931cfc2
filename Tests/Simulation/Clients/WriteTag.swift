import CoreTypes

/// Identifies a write in the log. A client appends it to the request, after the fields that the server reads.
enum WriteTag: Equatable {
    /// An index in the history.
    case operation(Int)
    /// An attempt of `Transactors`.
    case attempt(Int)
    /// A write that a read-only session has sent, and that must never be logged.
    case forbidden

    private static let magic: UInt32 = 0x7A67_0000

    func append(to body: ByteBuilder) {
        let (kind, index): (UInt32, Int) =
            switch self {
            case .operation(let index): (0, index)
            case .attempt(let index): (1, index)
            case .forbidden: (2, 0)
            }
        body.append(littleEndian: Self.magic + kind)
        body.append(littleEndian: UInt32(index))
    }

    init?(of body: RawSpan) {
        guard body.byteCount >= 8 else { return nil }
        let index = Int(body.integer(at: body.byteCount - 4, UInt32.self))
        switch body.integer(at: body.byteCount - 8, UInt32.self) {
        case Self.magic: self = .operation(index)
        case Self.magic + 1: self = .attempt(index)
        case Self.magic + 2: self = .forbidden
        default: return nil
        }
    }
}
