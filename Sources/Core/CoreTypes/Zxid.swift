/// The number of a command in execution order. It is assigned at apply time, and is never reused or rolled over.
///
/// ZooKeeper clients treat it as an opaque, increasing signed long. 0 precedes the first command.
@usableFromInline
package struct Zxid: OrderedValue {
    @usableFromInline package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Before the first command.
    @inlinable
    package static var zero: Zxid { Zxid(rawValue: 0) }

    /// The number of the next command.
    @inlinable
    package var next: Zxid { Zxid(rawValue: rawValue + 1) }

    /// The zxid as the signed long of the client protocol.
    @inlinable
    package var wireValue: Int64 { Int64(bitPattern: rawValue) }
}
