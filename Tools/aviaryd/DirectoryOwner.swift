import Glibc

/// Keeps a run as root from leaving files that the service's user cannot open.
enum DirectoryOwner {
    /// Throws if this process runs as root and the directory is another user's. The directory's lock file decides if it
    /// exists, so a server that has always run as root on another user's volume keeps working.
    static func check(_ directory: String) throws(StartFailure) {
        guard let status = otherOwner(of: directory) else { return }
        let user = getpwuid(status.st_uid).map { String(cString: $0.pointee.pw_name) } ?? "\(status.st_uid)"
        throw StartFailure(
            .directory,
            "\(directory): refusing to run as root, because the directory's owner \(user) could not open the new files; "
                + "run aviaryd as that user, for example with runuser -u \(user), or pass --allow-root")
    }

    /// Continues as the directory's owner, if this process runs as root.
    static func assume(of directory: String) throws(StartFailure) {
        guard let status = otherOwner(of: directory) else { return }
        let user = getpwuid(status.st_uid)?.pointee
        let group = user?.pw_gid ?? status.st_gid
        let result = user.map { initgroups($0.pw_name, group) } ?? setgroups(0, nil)
        if result == 0, setgid(group) == 0, setuid(status.st_uid) == 0 { return }
        throw StartFailure(.directory, "\(directory): cannot switch to its owner; run the command as that user")
    }

    private static func otherOwner(of directory: String) -> stat? {
        var status = stat()
        guard geteuid() == 0, stat(directory + "/LOCK", &status) == 0 || stat(directory, &status) == 0,
            status.st_uid != 0, createsFilesAsRoot(in: directory)
        else { return nil }
        return status
    }

    /// False on a file system that maps root to another user, as NFS can.
    private static func createsFilesAsRoot(in directory: String) -> Bool {
        var (name, status) = (Array("\(directory)/.owner-XXXXXX".utf8CString), stat())
        let descriptor = mkstemp(&name)
        guard descriptor >= 0 else { return false }
        defer { _ = (close(descriptor), unlink(name)) }
        return fstat(descriptor, &status) == 0 && status.st_uid == 0
    }
}
