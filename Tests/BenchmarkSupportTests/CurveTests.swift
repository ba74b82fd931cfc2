import CoreTypes
import FoundationEssentials
import Testing

@testable import BenchmarkSupport

@Suite("The sweep")
struct CurveTests {
    private struct Document: Decodable {
        let id: String
    }

    @Test(
        "a JSON value is a valid object of the exact size",
        arguments: Array(9...120) + [1000, 100_000, 1_000_000])
    func jsonValue(byteCount: Int) throws {
        var generator = SplitMix64(seed: UInt64(byteCount))
        let values = (0..<2).map { _ in
            var value = [UInt8](repeating: 0, count: byteCount)
            value.withUnsafeMutableBytes { ValueContent.json.fill($0, using: &generator) }
            return value
        }
        let document = try JSONDecoder().decode(Document.self, from: Data(values[0]))
        #expect(document.id.utf8.count < 64)
        #expect(byteCount < 16 || values[0] != values[1])
    }

    @Test("each point has its own name")
    func names() {
        let subjects = Curve.allCases.flatMap(\.points).map(\.subject)
        #expect(subjects.distinct == subjects)
    }

    @Test("ratios above 1 favor the first server, and the worst point comes first")
    func worstPoint() {
        func measured(_ point: Curve.Point, rate: Double, written: Double) -> (Curve.Point, Findings) {
            var findings = Findings()
            for (server, values) in [("a", (rate, written)), ("b", (100, 100))] {
                findings.add(point.subject, server, "rate", .perSecond, [values.0])
                findings.add(point.subject, server, "written each", .bytes, [values.1])
            }
            return (point, findings)
        }
        let points = [
            measured(Curve.readers.points[0], rate: 50, written: 10_000),
            measured(Curve.writers.points[0], rate: 300, written: 50),
            measured(Curve.writers.points[1], rate: 200, written: 400),
        ]
        let findings = CurveSummary(points, servers: ["a", "b"]).findings
        #expect(findings.rounds("Writing clients: 1", "advantage", "rate") == [3])
        #expect(findings.rounds("Writing clients: 1", "advantage", "written each") == [2])
        #expect(findings.charts.map(\.title) == ["Writing clients", "Reading clients"])
        #expect(
            findings.conclusions?[0]
                == "Worst ratio for bytes written: 0.25× at “Writing clients: 4” (a 400 B, b 100 B).")
        #expect(findings.conclusions?[1].contains("throughput: 0.50× at “Reading clients: 1”") == true)
    }
}
