import Glibc

/// Operations on the directories that hold temporary data.
package enum ScratchDirectory {
    /// Creates a directory and its missing parents, accessible only to the owner.
    package static func make(_ path: String) throws {
        var current = path.hasPrefix("/") ? "" : "."
        for part in path.split(separator: "/") {
            current += "/\(part)"
            if mkdir(current, 0o700) != 0 && errno != EEXIST { throw BenchmarkError.system("make directory", current) }
        }
    }

    /// Creates a directory, or removes the contents of an existing one.
    package static func makeEmpty(_ path: String) throws {
        remove(path)
        try make(path)
    }

    /// Returns the entries of a directory, or an empty array for a file or a symbolic link.
    package static func names(in path: String) -> [String] {
        var information = stat()
        guard lstat(path, &information) == 0, information.st_mode & S_IFMT == S_IFDIR, let directory = opendir(path)
        else { return [] }
        var names: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != "." && name != ".." { names.append(name) }
        }
        closedir(directory)
        return names
    }

    /// Removes a directory recursively, ignoring errors.
    package static func remove(_ path: String) {
        for name in names(in: path) { remove("\(path)/\(name)") }
        if rmdir(path) != 0 { unlink(path) }
    }

    /// Returns the disk space allocated to those entries of a directory tree whose names end in `suffix`. Holes in sparse
    /// files do not count.
    package static func byteCount(_ path: String, suffix: String = "") -> Int {
        var information = stat()
        let own = path.hasSuffix(suffix) && lstat(path, &information) == 0 ? information.st_blocks * 512 : 0
        return names(in: path).reduce(own) { $0 + byteCount("\(path)/\($1)", suffix: suffix) }
    }

    /// Syncs every file of a directory tree and evicts it from the page cache. Pages that a process has mapped stay.
    static func evict(_ path: String) throws {
        for name in names(in: path) { try evict("\(path)/\(name)") }
        var information = stat()
        guard lstat(path, &information) == 0, information.st_mode & S_IFMT == S_IFREG else { return }
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw BenchmarkError.system("open", path) }
        defer { close(file) }
        guard fsync(file) == 0 else { throw BenchmarkError.system("fsync", path) }
        let code = posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED)
        guard code == 0 else { throw BenchmarkError.system("posix_fadvise", path, code: code) }
    }

    /// The absolute path of a directory that exists.
    package static func absolute(_ path: String) throws -> String {
        guard let resolved = realpath(path, nil) else { throw BenchmarkError.system("cannot find", path) }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// The path of this program.
    package static var ownProgram: String { (try? absolute("/proc/self/exe")) ?? "/proc/self/exe" }

    /// Returns the path of the program `name` in this program's directory.
    package static func sibling(_ name: String) -> String {
        ownProgram.split(separator: "/").dropLast().reduce("") { "\($0)/\($1)" } + "/\(name)"
    }
}
