internal import CoreTypes
internal import PosixIO
internal import ZnodeTree

/// Receives the rows of a store in order.
protocol RowSink {
    func append(_ section: Section, _ key: RawSpan, _ value: RawSpan) throws(StoreError)
    func append(largeData data: RawSpan, of node: NodeID) throws(StoreError)
}

/// Copies one state of a store. Verifies the rows and their totals, so that corruption never spreads.
struct RowExport<Sink: RowSink> {
    private let sink: Sink
    private let path: String
    private var totals = RowTotals()

    /// - Parameter progress: called with the bytes copied since the last call. Returning false cancels the copy.
    static func run(_ view: borrowing StoreView, to sink: Sink, purpose: String, progress: (Int) -> Bool)
        throws(StoreError)
    {
        var export = RowExport(sink: sink, path: view.path)
        var unreportedByteCount = 0
        var yields = YieldSchedule()
        var failure: StoreError?
        for section in Section.allCases {
            do throws(StorageFault) {
                try view.forEachRow(section) { key, value in
                    yields.noteRow()
                    do throws(StoreError) { try export.copy(section, key, value) } catch { failure = error }
                    unreportedByteCount += key.byteCount + value.byteCount
                    if unreportedByteCount >= 262_144, !progress(exchange(&unreportedByteCount, with: 0)) {
                        failure = failure ?? StoreError(.cancelled, export.path, purpose)
                    }
                    return failure == nil
                }
            } catch {
                throw StoreError(error, path: view.path)
            }
            if let failure { throw failure }
        }
        if let flaw = export.totals.flaw { throw StoreError(.damaged, view.path, "\(purpose): \(flaw)") }
    }

    private mutating func copy(_ section: Section, _ key: RawSpan, _ value: RawSpan) throws(StoreError) {
        if section == .system, !Section.isReplicated(systemKey: key) { return }
        if let flaw = try totals.add(section, key, value, to: sink) {
            throw StoreError(StorageFault(flaw, path, section.name, key: key), path: path)
        }
    }
}
