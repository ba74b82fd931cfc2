import CoreTypes
import SystemPackage
import Testing

@testable import DurableLog

@Suite("Catalog of segments")
struct SegmentCatalogTests {
    private func prepared(_ ordinal: UInt64) -> PreparedSegment {
        var random = SplitMix64(seed: ordinal)
        let identity = LogIdentity(
            clusterID: ClusterID(Identifier128(using: &random)),
            incarnation: Incarnation(Identifier128(using: &random)))
        let header = SegmentHeader(
            ordinal: ordinal, generation: Identifier128(using: &random), segmentByteCount: 65_536, identity: identity)
        return PreparedSegment(header: header, path: FilePath("log-\(ordinal)"))
    }

    /// Regression test: the ordinal was reused while the segment was neither prepared nor live. The preparer could then
    /// rename a file over the active segment.
    @Test("the ordinal of a segment that the writer is starting is not reused")
    func ordinalOfTakenSegment() {
        var catalog = SegmentCatalog()
        catalog.prepared = [prepared(7)]
        #expect(catalog.nextOrdinal == 8)
        #expect(catalog.takePrepared().header.ordinal == 7)
        #expect(catalog.nextOrdinal == 8)
    }
}
