import Glibc

/// Keeps a run as root from leaving files that the service's user cannot open.
enum DirectoryOwner {
    /// Throws if this process runs as root and the directory is another user's. The directory's lock file decides if it
    /// exists, so a server that has always run as root on another user's volume keeps working.
    static func check(_ directory: String) throws(StartFailure) {
        var status = stat()
        guard geteuid() == 0, stat(directory + "/LOCK", &status) == 0 || stat(directory, &status) == 0,
            status.st_uid != 0
        else { return }
        let user = getpwuid(status.st_uid).map { String(cString: $0.pointee.pw_name) } ?? "\(status.st_uid)"
        throw StartFailure(
            .directory,
            "\(directory): refusing to run as root, because the directory's owner \(user) could not open the new files; "
                + "run aviaryd as that user, for example with runuser -u \(user), or give the directory to root with chown -R"
        )
    }
}
