import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Executes a read on a replica's local state, as the server would.
enum LocalRead {
    /// Executes a get, exists or children action on the engine's local tree. Returns nil if the store could not be read
    /// or the action is a write.
    static func result(of action: Action, in engine: ReplicaEngine, paths: inout PathTable) -> ActionResult? {
        let text = paths.text(of: action.path)
        let path = Array(text.utf8)
        do throws(TreeFailure) {
            switch action.kind {
            case .get:
                let (data, stat) = try engine.read { tree throws(TreeFailure) in
                    unsafe try tree.node(path.span.bytes, identities: RawSpan())
                }
                var result = ActionResult(stat)
                result.content = RequestCoding.content(of: data)
                return result
            case .exists:
                return ActionResult(
                    try engine.read { tree throws(TreeFailure) in
                        unsafe try tree.stat(path.span.bytes, identities: RawSpan())
                    })
            case .children: return try children(of: text, in: engine, paths: &paths)
            case .create, .set, .delete, .check: return nil
            }
        } catch {
            guard case .refused(let code) = error else { return nil }
            return ActionResult(code)
        }
    }

    static func children(
        of text: String, in engine: ReplicaEngine
    ) throws(TreeFailure) -> (names: [String], stat: ZooKeeperWire.Stat) {
        let path = Array(text.utf8)
        var names: [String] = []
        let stat = try engine.read { tree throws(TreeFailure) in
            unsafe try tree.forEachChild(of: path.span.bytes, identities: RawSpan(), after: []) { child in
                names.append(String(decoding: [UInt8](copying: child.name), as: UTF8.self))
                return true
            }
        }
        return (names, stat)
    }

    private static func children(
        of text: String, in engine: ReplicaEngine, paths: inout PathTable
    ) throws(TreeFailure) -> ActionResult {
        let (names, stat) = try children(of: text, in: engine)
        var result = ActionResult(stat)
        let prefix = text == "/" ? "/" : text + "/"
        for name in names {
            let child = paths.number(of: prefix + name)
            result.childrenDigest &+= paths.digest(of: child)
        }
        result.childCount = Int32(names.count)
        return result
    }
}
