import CoreTypes
import ZooKeeperWire

/// A read view that a gateway holds. A read fails with `notFetched` until its reply has arrived.
final class WireView: ViewSource {
    private struct Request: Hashable {
        var operation: OpCode
        var body: [UInt8]
    }

    let id: Int64
    let zxid: Int64
    private var replies: [Request: (error: ErrorCode, body: [UInt8])] = [:]
    private var missing: Request?

    init(id: Int64, zxid: Int64) { (self.id, self.zxid) = (id, zxid) }

    func znode(at path: [UInt8], wantsData: Bool) throws(ViewFailure) -> ViewedZnode? {
        let (error, body) = try reply(to: .viewZnode, path) { $0.append(juteBoolean: wantsData) }
        guard error != .noNode else { return nil }
        var reader = unsafe JuteReader(body.span.bytes)
        guard error == .ok, let znode = try? ViewedZnode(from: &reader) else { throw .refused(error) }
        return znode
    }

    func children(of path: [UInt8], in range: ChildRange) throws(ViewFailure) -> ViewedPage {
        let (error, body) = try reply(to: .viewChildren, path, range.encode)
        var reader = unsafe JuteReader(body.span.bytes)
        guard error == .ok, let page = try? ViewedPage(from: &reader) else { throw .refused(error) }
        return page
    }

    private func reply(
        to operation: OpCode, _ path: [UInt8], _ fill: (ByteBuilder) -> Void
    ) throws(ViewFailure) -> (error: ErrorCode, body: [UInt8]) {
        let body = ByteBuilder()
        body.append(juteBytes: path)
        body.append(bigEndian: id)
        fill(body)
        let request = Request(operation: operation, body: [UInt8](copying: body.bytes))
        if let reply = replies[request] { return reply }
        missing = request
        throw .notFetched
    }

    /// Requests what the last read has missed. Returns false if it has missed nothing.
    func fetchMissing(over link: ProgramLink, then next: @escaping () -> Void) -> Bool {
        guard let request = missing.take() else { return false }
        let bytes = request.body
        link.call(request.operation) {
            unsafe $0.append(bytes.span.bytes)
        } completion: { [self] header, body in
            replies[request] = (header.error, [UInt8](copying: body))
            next()
        }
        return true
    }
}
