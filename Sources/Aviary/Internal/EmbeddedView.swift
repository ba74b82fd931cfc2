internal import ReplicaEngine
internal import Synchronization
internal import ZooKeeperWire

/// A view of a tree in this process.
struct EmbeddedView: ViewBackend {
    /// The store, or the copy of a past state. It is retained, so that it stays open.
    let owner: any Sendable
    let view: LocalView
    let history: Int64

    var zxid: Int64 { view.zxid }
    var isRemote: Bool { false }

    func znode(at path: String, wantsData: Bool) throws(AviaryError) -> ViewedZnode? {
        try read(path) { path throws(ViewFailure) in try view.znode(at: path, wantsData: wantsData) }
    }

    func children(of path: String, in range: ChildRange) throws(AviaryError) -> ViewedPage {
        try read(path) { path throws(ViewFailure) in try view.children(of: path, in: range) }
    }

    /// The embedding program may read every child.
    func values(of path: String, in range: ChildRange) throws(AviaryError) -> ViewedPage {
        try children(of: path, in: range)
    }

    func values(of path: String, named names: ArraySlice<[UInt8]>) throws(AviaryError) -> ViewedPage {
        try read(path) { path throws(ViewFailure) in try view.children(of: path, named: names) }
    }

    func count(of path: String, in range: ChildRange) throws(AviaryError) -> (count: Int, resumeKey: [UInt8]?) {
        try read(path) { path throws(ViewFailure) in try view.count(of: path, in: range) }
    }

    func close() { view.close() }

    private func read<Value>(_ path: String, _ body: (RawSpan) throws(ViewFailure) -> Value) throws(AviaryError)
        -> Value
    {
        do throws(ViewFailure) {
            return try body(path.utf8.span.bytes)
        } catch {
            let store = owner as? MetadataStore
            if store?.isClosed.load(ordering: .acquiring) == true { throw .closed }
            if case .fault(let reason) = error {
                store?.reportCorruption(reason, replacementCount: view.replacementCount)
            }
            throw AviaryError(error, path: path)
        }
    }
}
