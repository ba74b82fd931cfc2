import PosixIO
import SystemPackage
import TestDoubles
import Testing
import ZnodeTree

@testable import ReplicaEngine

@Suite("Starts on a full disk")
struct FullDiskStartTests {
    @Test(
        "the identity is overwritten in place, unless that would risk its only intact file", arguments: [true, false])
    func identityInPlace(isOriginalIntact: Bool) throws {
        let disk = MemoryFileSystem()
        let engine = try EngineDriver(fileSystem: disk).engine
        var identity = engine.identity
        identity.commandVersion = 2
        try engine.directory.write(identity)
        let garbage = Array("torn".utf8)
        if !isOriginalIntact { try disk.overwriteFile("/data/identity", with: garbage.span.bytes) }
        disk.limit(toByteCount: 1)
        identity.commandVersion = 3
        #expect(((try? engine.directory.write(identity)) != nil) == isOriginalIntact)
        #expect(try engine.directory.readIdentity()?.commandVersion == (isOriginalIntact ? 3 : 2))
        engine.abandon()
    }

    @Test("a standalone server that has used up the log's reserve refuses to start, until there is free space")
    func reserveIsUsedUp() throws {
        let base = ModelZnodeBase()
        var disk = MemoryFileSystem()
        try EngineDriver(fileSystem: disk, base: base).engine.abandon()
        var refusal: EngineError?
        // Each start writes one promise.
        for _ in 0..<100 where refusal == nil {
            disk = MemoryFileSystem(image: disk.image)
            disk.limit(toByteCount: .max - (try disk.freeByteCount("/data")))
            do throws(EngineError) {
                try EngineDriver(fileSystem: disk, base: base).engine.abandon()
            } catch {
                refusal = error
            }
        }
        #expect(refusal?.kind == .diskFull)
        try EngineDriver(fileSystem: MemoryFileSystem(image: disk.image), base: base).engine.close()
    }
}
