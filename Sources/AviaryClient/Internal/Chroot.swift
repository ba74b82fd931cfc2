internal import AviaryCommon
internal import ZooKeeperWire

/// Translates between the program's paths and the server's, for a connect string such as `host:2181/app`.
///
/// Paths are compared as bytes, because a slash and a following combining mark form one `Character`.
struct Chroot {
    /// Empty if there is no chroot.
    private(set) var prefix = ""

    /// Splits a connect string into its servers and its chroot.
    static func split(_ text: String) throws(AviaryError) -> (servers: [ServerAddress], chroot: Chroot) {
        let slash = text.utf8.firstIndex(of: UInt8(ascii: "/")) ?? text.endIndex
        let servers = try ServerAddress.parse(String(decoding: text.utf8[..<slash], as: UTF8.self))
        let path = String(decoding: text.utf8[slash...], as: UTF8.self)
        if path.isEmpty || path == "/" { return (servers, Chroot()) }
        do throws(AviaryError) {
            try path.checkPath()
        } catch {
            throw AviaryError(.badArguments, "invalid chroot \(error.message); use the form host:port/path")
        }
        return (servers, Chroot(prefix: path))
    }

    /// - Parameter mode: the mode, if the path is that of a create.
    /// - Throws: `badArguments` for a relative path, which would otherwise name a sibling of the chroot.
    func serverPath(_ path: String, mode: NodeMode? = nil) throws(AviaryError) -> String {
        if prefix.isEmpty { return path }
        if path.utf8.first != UInt8(ascii: "/") { try path.checkPath() }
        // A sequential create keeps the slash, so that the number names a child of the chroot.
        return path == "/" && mode?.createMode.isSequential != true ? prefix : prefix + path
    }

    /// - Parameter path: the chroot itself or a path below it.
    func clientPath(_ path: String) -> String {
        if prefix.isEmpty { return path }
        let rest = path.utf8.dropFirst(prefix.utf8.count)
        return rest.isEmpty ? "/" : String(decoding: rest, as: UTF8.self)
    }

    func serverTransaction(_ transaction: Transaction) throws(AviaryError) -> Transaction {
        if prefix.isEmpty { return transaction }
        var result = Transaction()
        for operation in transaction.operations {
            switch operation {
            case .create(let path, let data, let mode, let access):
                result.create(try serverPath(path, mode: mode), data, mode: mode, access: access)
            case .set(let path, let data, let version): result.set(try serverPath(path), data, version: version)
            case .delete(let path, let version): result.delete(try serverPath(path), version: version)
            case .check(let path, let version): result.check(try serverPath(path), version: version)
            }
        }
        return result
    }
}
