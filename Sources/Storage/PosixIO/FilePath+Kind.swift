internal import CPosix
package import SystemPackage

/// For paths that an operator names, which need not be regular files.
extension FilePath {
    /// Whether the path leads to a pipe, a socket or a character device. Opening one can block forever.
    package var isStream: Bool { unsafe aviary_is_stream(string) == 1 }

    /// The target of a symbolic link. Any other path, including a broken link, is returned unchanged.
    package func followingLink() -> FilePath {
        guard let target = unsafe aviary_follow_link(string) else { return self }
        defer { unsafe aviary_free(target) }
        return unsafe FilePath(platformString: target)
    }

    /// Calls a function of `CPosix` with this path. A negative result is an error number, and is thrown.
    @discardableResult
    func perform<Outcome: SignedInteger>(
        _ operation: FileOperation, _ call: (UnsafePointer<CChar>) -> Outcome
    ) throws(FileError) -> Outcome {
        let outcome = unsafe withPlatformString(call)
        if outcome < 0 { throw FileError(operation, self, errno: Errno(rawValue: Int32(-outcome))) }
        return outcome
    }
}
