import Testing

@testable import BenchmarkSupport

@Suite struct CrowdReplyTests {
    @Test("frames survive every chunk size", arguments: [24, Int.max])
    func splitting(limit: Int) throws {
        let frames: [[UInt8]] = [16, 90, 17].map { (length: UInt8) in [0, 0, 0, length] + Array(0..<length) }
        let stream = frames.flatMap { $0 }
        for size in 1...stream.count {
            var (splitter, found) = (FrameSplitter(), [[UInt8]]())
            for start in stride(from: 0, to: stream.count, by: size) {
                try stream[start...].prefix(size).withUnsafeBytes { chunk in
                    try splitter.split(chunk, keeping: limit) { found.append(Array($0.prefix(limit))) }
                }
            }
            #expect(found == frames.map { Array($0.prefix(limit)) })
        }
    }

    @Test("a wrong error code or child count is rejected")
    func checking() {
        func accepts(_ request: Request, error: Int32, _ body: [UInt8]) -> Bool {
            body.withUnsafeBytes { (try? request.check(Reply(zxid: 1, error: error, body: $0))) != nil }
        }
        let (list, delete) = (Request(.list, "/a", first: 7), Request(.delete, "/a", error: nil))
        #expect(accepts(list, error: 0, [0, 0, 0, 7]))
        #expect(!accepts(list, error: 0, [0, 0, 0, 6]))
        #expect(!accepts(list, error: 0, []))
        #expect(!accepts(list, error: ErrorNumber.noNode, []))
        #expect(accepts(delete, error: ErrorNumber.noNode, []))
        #expect(!accepts(delete, error: ErrorNumber.nodeExists, []))
    }
}
