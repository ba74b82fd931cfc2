import Glibc
import PosixIO
import SystemPackage
import TestSupport
import Testing

@Suite("The real file system")
struct RealFileSystemTests {
    @Test("what was written is read back, and a read past the end is short")
    func readsBack() throws {
        let directory = try ScratchDirectory("read")
        let file = try directory.fileSystem.open(directory.path.appending("a"), [.write, .create])
        try file.write([1, 2, 3, 4], at: 2)
        try file.syncAll()
        try directory.fileSystem.syncDirectory(directory.path)
        #expect(try read(file, count: 10) == [0, 0, 1, 2, 3, 4])
        #expect(try file.byteCount() == 6)
        try file.resize(to: 3)
        #expect(try read(file, count: 10) == [0, 0, 1])
    }

    @Test("removal never follows a symbolic link that has replaced a directory")
    func removalIgnoresLinks() throws {
        let directory = try ScratchDirectory("links")
        let (files, work, other) = (
            RealFileSystem(), directory.path.appending("work"), directory.path.appending("other")
        )
        for folder in [work.appending("deep"), other] {
            try files.createDirectories(folder)
            _ = try files.open(folder.appending("file"), [.write, .create])
        }
        try #require(symlink(other.string, work.appending("deep/link").string) == 0)
        #expect(throws: FileError.self) { try files.removeContents(of: work.appending("deep/link")) }
        try files.removeAll(work)
        #expect(try files.list(directory.path) == ["other"] && files.list(other) == ["file"])
    }

    @Test(
        "a large file is removed gradually, and stays intact if it is open or has another link",
        arguments: ["", "open", "link"])
    func removesGradually(keeper: String) throws {
        let directory = try ScratchDirectory("gradually")
        let (path, other, files) = (directory.path.appending("a"), directory.path.appending("b"), directory.fileSystem)
        try files.open(path, [.write, .create]).resize(to: 9 << 20)
        let reader = keeper == "open" ? try files.open(path, []) : nil
        if keeper == "link" { try #require(link(path.string, other.string) == 0) }
        // An O_PATH descriptor does not count as a reader, and lets the test inspect the unlinked file.
        let handle = Glibc.open(path.string, 0o10000000)
        defer { close(handle) }
        try files.removeGradually(path)
        var status = Glibc.stat()
        #expect(fstat(handle, &status) == 0)
        #expect(status.st_size == (keeper.isEmpty ? 1 << 20 : 9 << 20))
        #expect(try files.exists(path) == false)
        withExtendedLifetime(reader) {}
        #expect(throws: FileError(.remove, path, errno: .noSuchFileOrDirectory)) { try files.removeGradually(path) }
    }

    @Test("a file that exists is not created again, and one that does not is not opened")
    func creates() throws {
        let directory = try ScratchDirectory("create")
        let path = directory.path.appending("a")
        #expect(throws: FileError(.open, path, errno: .noSuchFileOrDirectory)) {
            _ = try directory.fileSystem.open(path, [.write])
        }
        _ = try directory.fileSystem.open(path, [.write, .create])
        #expect(throws: FileError(.create, path, errno: .fileExists)) {
            _ = try directory.fileSystem.open(path, [.write, .create])
        }
        #expect(try directory.fileSystem.exists(path))
    }

    @Test("names are listed in order, renamed over one another and removed")
    func names() throws {
        let directory = try ScratchDirectory("names")
        let fileSystem = directory.fileSystem
        for name in ["b", "a", "c"] { _ = try fileSystem.open(directory.path.appending(name), [.write, .create]) }
        #expect(try fileSystem.list(directory.path) == ["a", "b", "c"])
        try fileSystem.rename(directory.path.appending("a"), to: directory.path.appending("c"))
        try fileSystem.remove(directory.path.appending("b"))
        #expect(try fileSystem.list(directory.path) == ["c"])
        #expect(throws: FileError.self) { try fileSystem.remove(directory.path.appending("b")) }
    }

    @Test("a file is replaced atomically, even if a crash left a temporary file")
    func replaces() throws {
        let directory = try ScratchDirectory("replace")
        let path = directory.path.appending("a")
        _ = try directory.fileSystem.open(directory.path.appending("a.new"), [.write, .create])
        try directory.fileSystem.replaceFile(path, with: [UInt8]("one".utf8).span.bytes)
        try directory.fileSystem.replaceFile(path, with: [UInt8]("two".utf8).span.bytes)
        #expect(try directory.fileSystem.readFile(path, byteCountMax: 10) == Array("two".utf8))
        #expect(try directory.fileSystem.list(directory.path) == ["a"])
        #expect(throws: FileError.self) { _ = try directory.fileSystem.readFile(path, byteCountMax: 2) }
    }

    @Test("a second lock on a directory is refused, naming the holder, until the first is released")
    func locks() throws {
        let directory = try ScratchDirectory("lock")
        let first = try directory.fileSystem.lockDirectory(directory.path)
        do {
            _ = try directory.fileSystem.lockDirectory(directory.path)
            Issue.record("locked twice")
        } catch {
            guard case .inUse(_, let owner?) = error else { return #expect(Bool(false), "\(error)") }
            #expect(owner.hasPrefix("process "))
            #expect(error.description.contains("is in use by this process"))
            let other = DirectoryLockError.inUse(directory: directory.path, owner: "process 1")
            #expect(other.description.contains("is in use by process 1: stop that process"))
        }
        let itself = try directory.fileSystem.lockDirectoryItself(directory.path)
        #expect(throws: DirectoryLockError.inUse(directory: directory.path, owner: nil)) {
            _ = try directory.fileSystem.lockDirectoryItself(directory.path)
        }
        #expect(try directory.fileSystem.list(directory.path) == ["LOCK"])
        first.release()
        itself.release()
        try directory.fileSystem.lockDirectory(directory.path).release()
        try directory.fileSystem.lockDirectoryItself(directory.path).release()
    }

    @Test("a failed write is permanent for the file")
    func failureIsFinal() throws {
        let full = try RealFileSystem().open("/dev/full", [.write])
        #expect(throws: FileError(.write, "/dev/full", offset: 0, errno: .noSpace)) { try full.write([1], at: 0) }
        #expect(throws: FileError(.sync, "/dev/full", errno: .noSpace)) { try full.sync() }
    }

    @Test("a file that is a symbolic link is refused, a link to a directory is followed")
    func links() throws {
        try RealFileSystem().createDirectories("/proc/self/cwd")
        #expect(throws: FileError(.open, "/proc/self/exe", errno: .tooManySymbolicLinkLevels)) {
            _ = try RealFileSystem().open("/proc/self/exe", [])
        }
    }

    @Test("a file is overwritten in place")
    func overwrites() throws {
        let directory = try ScratchDirectory("overwrite")
        let path = directory.path.appending("a")
        try directory.fileSystem.replaceFile(path, with: [UInt8]("longer".utf8).span.bytes)
        try directory.fileSystem.overwriteFile(path, with: [UInt8]("short".utf8).span.bytes)
        #expect(try directory.fileSystem.readFile(path, byteCountMax: 10) == Array("short".utf8))
        #expect(throws: FileError.self) {
            try directory.fileSystem.overwriteFile(directory.path.appending("b"), with: [1].span.bytes)
        }
    }

    @Test("open descriptors are counted, and the limit can be raised")
    func descriptors() throws {
        let directory = try ScratchDirectory("descriptors")
        let path = directory.path.appending("a")
        let files = try (0..<50).map { _ in try directory.fileSystem.open(path, [.write, .ensure]) }
        #expect(DescriptorLimit.openCount >= files.count && DescriptorLimit.openCount < DescriptorLimit.countMax)
        let before = DescriptorLimit.countMax
        #expect(DescriptorLimit.raise() >= before && DescriptorLimit.countMax >= before)
    }
}
