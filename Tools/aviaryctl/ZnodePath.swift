import ArgumentParser
import ZooKeeperWire

/// The rule for a znode's path on the command line, which is ZooKeeper's. A final slash is not dropped, because `/app/$NAME` with
/// an unset variable must not mean `/app`.
enum ZnodePath {
    /// Why no znode can have this path; nil if one can.
    static func flaw(of path: String) -> String? {
        let bytes = Array(path.utf8)
        do throws(PathError) {
            try PathRules.validate(bytes.span.bytes)
            return nil
        } catch {
            return "\(shown(path.utf8)): \(error)"
        }
    }

    static func validate(_ path: String?) throws {
        if let flaw = path.flatMap(flaw) { throw ValidationError(flaw) }
    }
}
