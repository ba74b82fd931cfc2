import CoreTypes
import DurableLog
import PosixIO
import SystemPackage
import TestSupport
import Testing

@testable import ReplicaDirectory

@Suite("The log of an interrupted first start")
struct UnusedLogTests {
    private let scratch: ScratchDirectory
    private let fileSystem = RealFileSystem()
    private var logPath: FilePath { scratch.path.appending("log") }
    private var segment: FilePath { logPath.appending("log-0000000000000001") }
    private var latestPosition: FilePath { logPath.appending("durable-position.latest") }

    init() throws {
        scratch = try ScratchDirectory("unused-log")
        try fileSystem.createDirectory(logPath)
    }

    private func open(_ policy: RecoveryPolicy) throws -> (DurableLog, RecoveredLog) {
        var options = LogOptions()
        options.policy = policy
        return try DurableLog.open(
            fileSystem: fileSystem, directory: logPath, dataDirectory: scratch.path, options: options, identity: nil,
            firstSlotNeeded: .none,
            onProgress: {})
    }

    /// Writes a log, and returns its incarnation and the offset of its membership.
    private func writeLog(hasPromise: Bool = false) throws -> (incarnation: Incarnation, offset: Int) {
        let membership = Array("the membership that will be corrupt".utf8)
        let (log, recovered) = try open(.alone)
        _ = try log.append(membership: membership.span.bytes)
        if hasPromise { _ = try log.append(promise: Ballot(round: 1, replica: ReplicaID(rawValue: 1))) }
        log.close()
        let bytes = try fileSystem.open(segment, []).read(byteCountMax: 1 << 16, at: 0)
        return (recovered.identity.incarnation, try #require(bytes.firstRange(of: membership)).lowerBound)
    }

    private func zero(from offset: Int, byteCount: Int) throws {
        let zeros = [UInt8](repeating: 0, count: byteCount)
        try fileSystem.open(segment, .write).write(zeros.span.bytes, at: UInt64(offset))
    }

    private func writeCorruptLog(hasPromise: Bool = false, blockCount: Int = 1) throws -> Incarnation {
        let (incarnation, offset) = try writeLog(hasPromise: hasPromise)
        try zero(from: offset / 4_096 * 4_096, byteCount: blockCount * 4_096)
        return incarnation
    }

    private func survey(as incarnation: Incarnation?) throws {
        try FirstStartSurveyor(scratch.path, logDirectory: nil, incarnation: incarnation, fileSystem: fileSystem)
            .refuseUsedLog(in: logPath)
    }

    @Test("is unused although its membership is corrupt, but only for the replica that created it")
    func corruptMembership() throws {
        try survey(as: writeCorruptLog())
        #expect(throws: EngineError.self) { try survey(as: nil) }
    }

    @Test("may be another member's if that has lost its membership and has continued in a new segment")
    func lostMembership() throws {
        _ = try writeCorruptLog(blockCount: 4)
        try open(.cluster).0.close()
        #expect(throws: EngineError.self) { try survey(as: nil) }
    }

    @Test("is unused if its membership was torn before it was synced")
    func tornMembership() throws {
        try zero(from: writeLog().offset, byteCount: 4 * 4_096)
        try fileSystem.remove(latestPosition)
        try fileSystem.remove(scratch.path.appending("durable-position"))
        try survey(as: nil)
    }

    @Test("is in use if its corrupt group had a promise")
    func corruptPromise() throws {
        let incarnation = try writeCorruptLog(hasPromise: true)
        #expect(throws: EngineError.self) { try survey(as: incarnation) }
    }

    @Test("is in use if it has lost every group, and its durable position has a promise", arguments: [false, true])
    func lostGroups(hasPromise: Bool) throws {
        let incarnation = try writeLog(hasPromise: hasPromise).incarnation
        try zero(from: 4_096, byteCount: 1 << 16)
        try fileSystem.remove(latestPosition)
        guard hasPromise else { return try survey(as: incarnation) }
        let error = #expect(throws: EngineError.self) { try survey(as: incarnation) }
        #expect(error?.description.contains(segment.string) == true)
    }
}
