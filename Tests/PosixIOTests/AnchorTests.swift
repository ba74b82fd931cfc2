import PosixIO
import SystemPackage
import TestSupport
import Testing

@Suite("A file system that is anchored at a directory")
final class AnchorTests {
    private let scratch: ScratchDirectory
    private let plain = RealFileSystem()
    private let data: FilePath

    init() throws {
        scratch = try ScratchDirectory("anchor")
        data = scratch.file("data")
        try plain.createDirectories(data.appending("log"))
    }

    @Test("changes only that directory after another has taken its name, and reports the caller's paths")
    func followsDirectory() throws {
        let bytes: [UInt8] = [1, 2, 3]
        let files = try plain.anchored(at: data)
        #expect(files.lostDirectories.isEmpty)
        try plain.rename(data, to: scratch.file("old"))
        #expect(files.lostDirectories == [data])
        try plain.createDirectories(data.appending("log"))
        try scratch.write([9], to: "data/first")
        #expect(files.lostDirectories == [data])

        try files.replaceFile(data.appending("first"), with: bytes.span.bytes)
        try files.rename(data.appending("first"), to: data.appending("second"))
        try files.createDirectories(data.appending("folder/inner"))
        try files.removeAll(data.appending("log"))
        _ = try files.open(data.appending("third"), [.write, .create])
        try files.removeGradually(data.appending("third"))
        try files.lockDirectory(data).release()
        #expect(try files.list(data) == ["LOCK", "folder", "second"])
        #expect(try plain.readFile(files.systemPath(of: data.appending("second")), byteCountMax: 9) == bytes)
        #expect(try plain.list(data) == ["first", "log"] && scratch.read("data/first") == [9])
        #expect(try files.open(data.appending("second"), []).path == data.appending("second"))
        let error = #expect(throws: FileError.self) { try files.remove(self.data.appending("first")) }
        #expect(error?.path == data.appending("first"))
        for outside in [scratch.file("data2"), data.appending("../other")] {
            #expect(files.systemPath(of: outside) == outside)
        }
    }

    @Test("uses the innermost anchor")
    func nested() throws {
        let bytes: [UInt8] = [1, 2, 3]
        let log = data.appending("log")
        let files = try plain.anchored(at: data).anchored(at: log)
        try plain.rename(log, to: scratch.file("moved"))
        try plain.createDirectory(log)
        try files.replaceFile(log.appending("segment"), with: bytes.span.bytes)
        #expect(try plain.list(log).isEmpty && scratch.read("moved/segment") == bytes)
        #expect(files.lostDirectories == [log])
    }

    @Test("touches nothing in the directory after it is detached")
    func detached() throws {
        let files = try plain.anchored(at: data)
        files.detach()
        #expect(throws: FileError.self) { try files.createDirectory(self.data.appending("folder")) }
        try files.createDirectory(scratch.file("archive"))
        #expect(try plain.list(data) == ["log"])
    }

    @Test("notices that an open file was deleted or replaced")
    func lostFile() throws {
        let bytes: [UInt8] = [1, 2, 3]
        let files = try plain.anchored(at: data)
        let file = try files.open(data.appending("segment"), [.write, .create])
        #expect(!files.hasLost(file))
        try plain.remove(file.path)
        #expect(files.hasLost(file))
        try plain.replaceFile(file.path, with: bytes.span.bytes)
        #expect(files.hasLost(file))
    }
}
