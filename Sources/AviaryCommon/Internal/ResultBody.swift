internal import CoreTypes

/// A write's reply without its header. The common replies, a Stat or nothing, are stored inline without allocation.
package struct ResultBody: Sendable {
    private static let inlineByteCount = 72

    private var short = InlineArray<72, UInt8>(repeating: 0)
    private var shortByteCount = 0
    /// Holds the bytes if they do not fit into `short`.
    private var long: [UInt8] = []
    private var isLong: Bool { !long.isEmpty }

    package init(copying body: RawSpan) {
        guard body.byteCount <= Self.inlineByteCount else {
            long = [UInt8](copying: body)
            return
        }
        shortByteCount = body.byteCount
        var target = short.mutableSpan
        unsafe body.withUnsafeBytes { source in
            unsafe target.withUnsafeMutableBytes { unsafe $0.copyMemory(from: source) }
        }
    }

    package var bytes: RawSpan {
        @_lifetime(borrow self)
        get {
            if isLong { return long.span.bytes }
            return short.span.bytes.extracting(0..<shortByteCount)
        }
    }
}
