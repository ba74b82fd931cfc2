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

    init() throws { scratch = try ScratchDirectory("unused-log") }

    /// Writes a log with one corrupt group, and returns its incarnation.
    private func writeCorruptLog(hasPromise: Bool) throws -> Incarnation {
        let membership = Array("the membership that will be corrupt".utf8)
        let (log, recovered) = try DurableLog.open(
            fileSystem: fileSystem, directory: logPath, options: LogOptions(), identity: nil, firstSlotNeeded: .none,
            onProgress: {})
        _ = try log.append(membership: membership.span.bytes)
        if hasPromise { _ = try log.append(promise: Ballot(round: 1, replica: ReplicaID(rawValue: 1))) }
        log.close()
        let segment = logPath.appending("log-0000000000000001")
        let bytes = try fileSystem.open(segment, []).read(byteCountMax: 1 << 16, at: 0)
        let group = try #require(bytes.firstRange(of: membership)).lowerBound / 4_096 * 4_096
        let zeros = [UInt8](repeating: 0, count: 4_096)
        try fileSystem.open(segment, .write).write(zeros.span.bytes, at: UInt64(group))
        return recovered.identity.incarnation
    }

    private func survey(as incarnation: Incarnation?) throws {
        try FirstStartSurveyor(scratch.path, logDirectory: nil, incarnation: incarnation, fileSystem: fileSystem)
            .refuseUsedLog(in: logPath)
    }

    @Test("is unused although its membership is corrupt, but only for the replica that created it")
    func corruptMembership() throws {
        try survey(as: writeCorruptLog(hasPromise: false))
        #expect(throws: EngineError.self) { try survey(as: nil) }
    }

    @Test("is in use if its corrupt group had a promise")
    func corruptPromise() throws {
        let incarnation = try writeCorruptLog(hasPromise: true)
        #expect(throws: EngineError.self) { try survey(as: incarnation) }
    }
}
