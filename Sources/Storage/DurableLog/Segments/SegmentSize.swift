internal import PosixIO

/// The limits that follow from the size of a segment. Later segments are never smaller, so the limits hold for them too.
struct SegmentSize: Sendable {
    let byteCount: Int
    let stateByteCountMax: Int

    /// The space at the end of the last available segment that is reserved for promises, so that the replica can still
    /// take part in elections when the disk is full. Accepted records cannot use it.
    var reservedByteCount: Int { min(1_048_576, byteCount / 8) / Layout.blockByteCount * Layout.blockByteCount }

    /// The space that a segment needs in addition to its longest record.
    private var overheadByteCount: Int { 4 * Layout.blockByteCount + stateByteCountMax }

    /// The longest payload that fits. A longer one, up to `Limits.proposalByteCountMax`, gets an oversized segment.
    var recordByteCountMax: Int { byteCount - overheadByteCount }

    /// The size of an oversized segment. It includes a reserve for promises, in case the disk is full by then.
    func byteCount(forRecordOf payloadByteCount: Int) -> Int {
        AlignedBuffer.roundUp(overheadByteCount + payloadByteCount + reservedByteCount)
    }
}
