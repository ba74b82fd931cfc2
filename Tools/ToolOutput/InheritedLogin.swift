internal import Glibc

/// The login file that `AVIARY_LOGIN` names. A password goes only to the servers that it was exported for.
package enum InheritedLogin {
    /// The file, unless `AVIARY_SERVER` is set and lacks one of the servers. In that case it prints a note.
    ///
    /// - Parameter servers: a comma-separated list of `host:port`, with an optional chroot.
    package static func file(for servers: String, program: String) -> String? {
        guard let file = variable("AVIARY_LOGIN") else { return nil }
        guard let own = variable("AVIARY_SERVER"), let other = addresses(servers).subtracting(addresses(own)).min()
        else {
            return file
        }
        printError(
            "\(program): note: AVIARY_LOGIN is not sent to \(other), which is not in AVIARY_SERVER; pass --login")
        return nil
    }

    private static func addresses(_ list: String) -> Set<String> {
        Set(
            list.prefix { $0 != "/" }.split { $0 == "," || $0.isWhitespace }.map { address in
                address.lowercased() + (address.contains(":") && !address.hasSuffix("]") ? "" : ":2181")
            })
    }

    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }
}
