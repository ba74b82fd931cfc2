internal import AviaryCommon
internal import CoreTypes
internal import Synchronization
internal import ZooKeeperWire

/// A view that the connected server holds. It expires when the connection is lost.
final class RemoteView: ViewBackend {
    /// Retained, so that the client stays open.
    private let client: ZooKeeperClient
    private let id: Int64
    let zxid: Int64
    private let isClosed = Atomic(false)

    init(_ client: ZooKeeperClient) async throws(AviaryError) {
        let name = "opening a view"
        if CallLimit.isOver { throw CallLimit.error(name) }
        let outcome = await client.session.call(.openView, isRead: true, [])
        if case .reply(.unimplemented, _, _) = outcome {
            throw AviaryError(
                .unsupported,
                """
                read, write and observe are unavailable: the server is Apache ZooKeeper, or aviaryd 0.2 or older; \
                upgrade it, or use transaction, update and watch
                """)
        }
        if case .reply(.throttledOperation, _, _) = outcome {
            throw AviaryError(.tooLarge, "cannot open a view: this client has too many open views; close some")
        }
        (id, zxid) = try outcome.body(name).decode(name) { reader throws(JuteError) in
            (try reader.int64(), try reader.int64())
        }
        self.client = client
    }

    deinit { close() }

    func close() {
        guard !isClosed.exchange(true, ordering: .relaxed) else { return }
        let bytes = ByteBuilder()
        bytes.append(bigEndian: id)
        client.session.post(ClientCall(operation: .closeView, body: [UInt8](copying: bytes.bytes)) { _ in })
    }

    func znode(at path: String, wantsData: Bool) async throws(AviaryError) -> ViewedZnode? {
        let outcome = try await call(.viewZnode, path) { $0.append(juteBoolean: wantsData) }
        if case .reply(.noNode, _, _) = outcome { return nil }
        return try outcome.body(path).decode(path) { reader throws(JuteError) in try ViewedZnode(from: &reader) }
    }

    func children(of path: String, in range: ChildRange) async throws(AviaryError) -> ViewedPage {
        try await call(.viewChildren, path, range.encode).body(path).decode(path) { reader throws(JuteError) in
            try ViewedPage(from: &reader)
        }
    }

    private func call(
        _ operation: OpCode, _ path: String, _ fill: (ByteBuilder) -> Void
    ) async throws(AviaryError) -> CallOutcome {
        try path.checkPath()
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let bytes = ByteBuilder()
        bytes.append(juteString: try client.chroot.serverPath(path))
        bytes.append(bigEndian: id)
        fill(bytes)
        let outcome = await client.session.call(operation, isRead: true, [UInt8](copying: bytes.bytes))
        // The client has failed over to a server without views.
        if case .reply(.unimplemented, _, _) = outcome { throw AviaryError(ErrorCode.viewExpired, path: path) }
        return outcome
    }
}
