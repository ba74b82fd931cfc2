import CoreTypes
import ZooKeeperWire

/// The bodies of requests that wait for their turn, first in, first out; one run of bytes for all of them.
struct KeptRequests {
    /// Each body behind its length. A `Body` may share them: then they are left to it, and never changed.
    private var run: ByteBuilder?
    /// Where the first one that waits begins.
    private var offset = 0
    private(set) var count = 0
    private(set) var byteCount = 0

    /// An idle connection keeps no more memory than this.
    private static let idleByteCountMax = 1 << 10
    /// What was taken out is let go of when it is more than this.
    private static let takenByteCountMax = 1 << 20

    /// One that was taken out. It stays as it is, whatever answering it does to the connection.
    struct Body {
        fileprivate let run: ByteBuilder
        fileprivate let range: Range<Int>

        var bytes: RawSpan {
            @_lifetime(borrow self)
            get { _overrideLifetime(run.bytes.extracting(range), borrowing: self) }
        }
    }

    mutating func append(_ body: RawSpan) {
        if !isKnownUniquelyReferenced(&run) || offset > Self.takenByteCountMax {
            let fresh = ByteBuilder(capacity: byteCount + body.byteCount + 256)
            if let run { fresh.append(run.bytes.extracting(droppingFirst: offset)) }
            (run, offset) = (fresh, 0)
        } else if count == 0 {
            run?.removeAll()
            offset = 0
        }
        run?.append(juteBuffer: body)
        count += 1
        byteCount += 4 + body.byteCount
    }

    /// Takes the first one out; an empty one if none waits.
    mutating func popFirst() -> Body {
        guard count > 0, let run else { return Body(run: ByteBuilder(capacity: 0), range: 0..<0) }
        let start = offset + 4
        offset = start + Int(run.bytes.integer(bigEndianAt: offset, Int32.self))
        let body = Body(run: run, range: start..<offset)
        count -= 1
        byteCount -= 4 + body.range.count
        if count == 0, offset > Self.idleByteCountMax { removeAll() }
        return body
    }

    mutating func removeAll() { self = KeptRequests() }
}
