package import CoreTypes

/// The body of a `reconfig` command: the complete new server list, built by the server that received the request. The
/// tree stores the list as opaque bytes.
///
/// ```
/// 0  i64 version that the client wants to change; -1 for any
/// 8  u64 version of the list from which the new one was derived; 0 for the configured list
/// 16 the new list, without its version
/// ```
package struct SetServersBody: Equatable, Sendable {
    package var wantedVersion: Int64
    package var formerVersion: UInt64
    package var text: [UInt8]

    package init(wantedVersion: Int64, formerVersion: UInt64, text: [UInt8]) {
        self.wantedVersion = wantedVersion
        self.formerVersion = formerVersion
        self.text = text
    }

    package func append(to bytes: ByteBuilder) {
        bytes.append(littleEndian: wantedVersion)
        bytes.append(littleEndian: formerVersion)
        unsafe bytes.append(text.span.bytes)
    }

    /// - Throws: if the body is malformed, or the list is empty or exceeds `Limits.serverListByteCountMax`.
    package init(_ body: RawSpan) throws(CommandError) {
        var reader = ByteReader(body)
        do throws(ByteReader.EndOfBytes) {
            wantedVersion = try reader.integer()
            formerVersion = try reader.integer()
            text = [UInt8](copying: try reader.bytes(reader.remaining))
        } catch {
            throw CommandError(.body, offset: error.offset)
        }
        guard (1...Limits.serverListByteCountMax).contains(text.count) else {
            throw CommandError(.body, offset: reader.offset)
        }
    }
}
