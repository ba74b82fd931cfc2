internal import AviaryCommon
internal import CoreTypes
internal import Synchronization
internal import ZooKeeperWire

/// A view that the connected server holds. It expires when the connection is lost.
final class RemoteView: ViewBackend {
    private let session: ClientSession
    private let chroot: Chroot
    /// Retained, so that the client stays open.
    private let owner: ZooKeeperClient?
    let opened: OpenedView
    private let isClosed = Atomic(false)

    /// Keeps a request far below a server's size limit.
    private static let nameByteCountMax = 16 << 10

    var zxid: Int64 { opened.zxid }
    var history: Int64 { opened.history }
    var isRemote: Bool { true }

    /// - Parameter outcome: that of `openView`.
    init(_ outcome: CallOutcome, _ session: ClientSession, _ chroot: Chroot, owner: ZooKeeperClient?)
        throws(AviaryError)
    {
        let name = "opening a view"
        if case .reply(.unimplemented, _, _) = outcome {
            throw AviaryError(
                .unsupported,
                """
                read, write and observe are unavailable: the server is not Aviary; \
                use transaction, update and watch
                """)
        }
        if case .reply(.throttledOperation, _, _) = outcome {
            throw AviaryError(.tooLarge, "cannot open a view: this client has too many open views; close some")
        }
        opened = try outcome.body(name).decode(name) { reader throws(JuteError) in
            try OpenedView(from: &reader)
        }
        (self.session, self.chroot, self.owner) = (session, chroot, owner)
    }

    deinit { close() }

    func close() {
        guard !isClosed.exchange(true, ordering: .relaxed) else { return }
        let bytes = ByteBuilder()
        bytes.append(bigEndian: opened.id)
        session.post(ClientCall(operation: .closeView, body: [UInt8](copying: bytes.bytes)) { _ in })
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

    func values(of path: String, in range: ChildRange) async throws(AviaryError) -> ViewedPage {
        if let page = try await page(of: path, .range(range)) { return page }
        return try await separateValues(of: path, in: range)
    }

    func values(of path: String, named names: ArraySlice<[UInt8]>) async throws(AviaryError) -> ViewedPage {
        var byteCount = 0
        let first = names.prefix(ChildSelection.nameCountMax).prefix {
            exchange(&byteCount, with: byteCount + $0.count) < Self.nameByteCountMax
        }
        guard let page = try await page(of: path, .named(Array(first))), (1...first.count).contains(page.rows.count)
        else { return try await separateValues(of: path, named: names) }
        return page
    }

    /// Returns nil for `noAuth`, so that separate reads name the child.
    private func page(of path: String, _ selection: ChildSelection) async throws(AviaryError) -> ViewedPage? {
        let outcome = try await call(.viewValues, path, selection.encode)
        if case .reply(.noAuth, _, _) = outcome { return nil }
        return try outcome.body(path).decode(path) { reader throws(JuteError) in try ViewedPage(from: &reader) }
    }

    private func call(
        _ operation: OpCode, _ path: String, _ fill: (ByteBuilder) -> Void
    ) async throws(AviaryError) -> CallOutcome {
        try path.checkPath()
        if CallLimit.isOver { throw CallLimit.error(path.short) }
        let bytes = ByteBuilder()
        bytes.append(juteString: try chroot.serverPath(path))
        bytes.append(bigEndian: opened.id)
        fill(bytes)
        let outcome = await session.call(operation, isRead: true, [UInt8](copying: bytes.bytes))
        // The client has failed over to a server without views.
        if outcome.isUnsupported {
            throw AviaryError(ViewFailure.expired(.connectionLost), path: path)
        }
        if case .reply(.viewExpired, _, _) = outcome, let ending = await ending() {
            throw AviaryError(ViewFailure.expired(ending), path: path)
        }
        return outcome
    }

    /// Asks the server why the view has ended.
    private func ending() async -> ViewEnding? {
        if isClosed.load(ordering: .relaxed) { return .closed }
        let bytes = ByteBuilder()
        bytes.append(bigEndian: opened.id)
        bytes.append(juteBoolean: true)
        let outcome = await session.call(.closeView, isRead: true, [UInt8](copying: bytes.bytes))
        guard case .reply(.ok, let body, _) = outcome else { return nil }
        return [UInt8](copying: body.bytes).first.flatMap(ViewEnding.init)
    }
}
