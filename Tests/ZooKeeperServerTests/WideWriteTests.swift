import NIOCore
import SystemPackage
import Testing

@testable import ZooKeeperServer

@Suite("Writing to many connections at once")
struct WideWriteTests {
    private typealias File = SystemPackage.FileDescriptor

    @Test("each connection gets its own bytes in order, and unwritten bytes are returned exactly")
    func everything() throws {
        let wide = WideWrite<Int>()
        defer { wide.end() }
        let pipes = try (0..<600).map { _ in try File.pipe() }
        defer { for pipe in pipes { for end in [pipe.readEnd, pipe.writeEnd] { try? end.close() } } }
        // `full` accepts nothing, and `narrow` accepts only one page.
        let full = try File.open("/dev/full", .writeOnly)
        let narrow = try File.open("/proc/self/fd/\(pipes[0].writeEnd.rawValue)", .writeOnly, options: .nonBlocking)
        defer { for file in [full, narrow] { try? file.close() } }
        try narrow.writeAll([UInt8](repeating: 0, count: 15 * 4_096))

        func add(_ bytes: ByteBuffer, of number: Int, to file: File) {
            wide.add(bytes.readableBytesSpan, of: number, to: file)
        }

        for round in 0..<3 as Range<UInt8> {
            var handedBack: [Int: Int] = [:]
            add(ByteBuffer(repeating: round, count: 77), of: -1, to: full)
            if round == 0 { add(ByteBuffer(repeating: round, count: 5_000), of: 0, to: narrow) }
            for number in 1..<600 {
                add(ByteBuffer(repeating: round, count: 100 + number), of: number, to: pipes[number].writeEnd)
            }
            wide.run { number, rest in handedBack[number] = rest?.readableBytes }
            #expect(handedBack == (round == 0 ? [-1: 77, 0: 904] : [-1: 77]))
        }
        for number in 1..<600 {
            let count = 100 + number
            var bytes = [UInt8](repeating: 9, count: 3 * count + 1)
            let got = try bytes.withUnsafeMutableBytes { try pipes[number].readEnd.read(into: $0) }
            #expect(got == 3 * count)
            #expect(bytes == (0..<3).flatMap { [UInt8](repeating: $0, count: count) } + [9])
        }
    }
}
