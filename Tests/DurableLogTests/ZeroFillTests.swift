import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("Filling new segments with zeros")
struct ZeroFillTests {
    @Test("stops under large groups, resumes under small ones, and loses nothing in a crash")
    func followsGroupSize() throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = 2 << 20
        let (log, _) = try fixture.open()
        var sizes: [Int] = []
        /// Returns the bytes of zeros that were written meanwhile.
        func write(groupCount: Int, of byteCount: Int) throws -> Int {
            fixture.fileSystem.record(true)
            defer { fixture.fileSystem.record(false) }
            let earlierCount = fixture.fileSystem.calls.count
            for _ in 0..<groupCount {
                sizes.append(byteCount)
                try log.accept(UInt64(sizes.count), count: byteCount)
                log.flush()
                while log.stepPreparer() {}
            }
            return fixture.fileSystem.calls.dropFirst(earlierCount)
                .filter { $0.operation == .write && $0.path.extension == "new" && $0.byteCount > Layout.blockByteCount }
                .reduce(0) { $0 + $1.byteCount }
        }
        #expect(try write(groupCount: 24, of: 500_000) > 0)
        #expect(try write(groupCount: 20, of: 500_000) == 0)

        let (recovered, _) = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open()
        for (index, size) in sizes.enumerated() {
            #expect(try recovered.bytes(UInt64(index + 1))?.bytes == payload(UInt64(index + 1), count: size))
        }
        #expect(try write(groupCount: 160, of: 100_000) > 0)
    }

    @Test("ignores a few large groups")
    func shortBurst() {
        var policy = ZeroFillPolicy()
        policy.update(.init(groupCount: 4, byteCount: 4 << 20))
        #expect(policy.fillsSegments)
        policy.update(.init(groupCount: 2_004, byteCount: 12 << 20))
        #expect(policy.fillsSegments)
    }

    @Test("continues under large groups while their syncs take less than an eighth of the time")
    func idleDisk() {
        var policy = ZeroFillPolicy()
        policy.update(.init(groupCount: 8, byteCount: 8 << 20, syncNanoseconds: 99, nanoseconds: 800))
        #expect(policy.fillsSegments)
        policy.update(.init(groupCount: 16, byteCount: 16 << 20, syncNanoseconds: 199, nanoseconds: 1_600))
        #expect(!policy.fillsSegments)
        policy.update(.init(groupCount: 24, byteCount: 24 << 20, syncNanoseconds: 200, nanoseconds: 2_400))
        #expect(policy.fillsSegments)
    }
}
