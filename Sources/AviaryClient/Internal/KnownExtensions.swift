internal import CoreTypes
internal import NIOCore
internal import ZooKeeperWire

/// The extensions that the server of one connection has reported.
struct KnownExtensions {
    private var operations: [OpCode] = []
    private var validUntil = NIODeadline.distantPast

    /// A server gains extensions when its cluster completes an upgrade, so a missing one is checked again.
    private static let validity = TimeAmount.seconds(10)
    /// The body of the `getData` request for the list.
    static let probe = ClientCall.body("\(ExtensionList.path)", watch: false)

    /// Those of an admin connection, which cannot be probed.
    static var admin: KnownExtensions { KnownExtensions(operations: [.administer], validUntil: .distantFuture) }

    /// Whether the server accepts an operation, or nil if it must be asked first.
    func supports(_ operation: OpCode, at now: NIODeadline) -> Bool? {
        if !operation.isExtension || operations.contains(operation) { return true }
        return now < validUntil ? false : nil
    }

    /// - Parameter reply: the body of the reply to `probe`, which is empty after an error.
    mutating func update(from reply: RawSpan, at now: NIODeadline) {
        var reader = JuteReader(reply)
        if let data = try? reader.string() { operations = ExtensionList(data: [UInt8](copying: data)).operations }
        validUntil = now + Self.validity
    }
}
