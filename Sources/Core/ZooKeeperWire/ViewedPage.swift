package import CoreTypes

/// Some children of a znode. Their names and data share one buffer, so a row needs no allocation and no reference count.
package struct ViewedPage: Sendable {
    /// Its ranges are in `bytes`.
    package struct Row: Sendable {
        package var name: Range<Int>
        /// Nil if the data is null or was not requested.
        package var data: Range<Int>?
        /// Nil if only names were requested, or if a child that was requested by name does not exist.
        package var details: (children: ChildSet, stat: Stat)?

        package init(name: Range<Int>, data: Range<Int>? = nil, details: (children: ChildSet, stat: Stat)? = nil) {
            self.name = name
            self.data = data
            self.details = details
        }
    }

    package var bytes: [UInt8] = []
    package var rows: [Row] = []
    /// The last key that was examined, or nil if the range has ended.
    package var resumeKey: [UInt8]?
    /// Whether the page answers `ChildRange.tie`. `resumeKey` is then a name.
    package var isOfTie = false

    package init(children: [(name: [UInt8], znode: ViewedZnode?)] = [], resumeKey: [UInt8]? = nil) {
        self.resumeKey = resumeKey
        for (name, znode) in children { append(name, znode) }
    }

    /// Copies of all rows.
    package var children: [(name: [UInt8], znode: ViewedZnode?)] { rows.map { (name(of: $0), znode(of: $0)) } }
    package var lastName: [UInt8]? { rows.last.map(name) }

    package func name(of row: Row) -> [UInt8] { copy(row.name) }
    package func data(of row: Row) -> [UInt8]? { row.data.map(copy) }

    package func znode(of row: Row) -> ViewedZnode? {
        row.details.map { ViewedZnode(data: data(of: row), children: $0.children, stat: $0.stat) }
    }

    package func nameText(of row: Row) -> String {
        unsafe bytes.withUnsafeBytes {
            unsafe String(decoding: UnsafeRawBufferPointer(rebasing: $0[row.name]), as: UTF8.self)
        }
    }

    private func copy(_ range: Range<Int>) -> [UInt8] { unsafe [UInt8](copying: bytes.span.bytes.extracting(range)) }

    private mutating func append(_ name: [UInt8], _ znode: ViewedZnode?) {
        let start = bytes.count
        bytes += name
        let middle = bytes.count
        bytes += znode?.data ?? []
        rows.append(
            Row(
                name: start..<middle, data: znode?.data == nil ? nil : middle..<bytes.count,
                details: znode.map { ($0.children, $0.stat) }))
    }

    package mutating func append(rowsOf other: ViewedPage) {
        guard !rows.isEmpty else {
            bytes = other.bytes
            rows = other.rows
            return
        }
        let start = bytes.count
        func moved(_ range: Range<Int>) -> Range<Int> { start + range.lowerBound..<start + range.upperBound }
        bytes += other.bytes
        rows += other.rows.lazy.map { Row(name: moved($0.name), data: $0.data.map(moved), details: $0.details) }
    }

    /// Also frees the bytes of the rows that it removes.
    package mutating func keepRows(where isKept: (_ name: [UInt8]) -> Bool) {
        self = ViewedPage(children: children.filter { isKept($0.name) }, resumeKey: resumeKey)
    }

    package mutating func sortByName(descending: Bool = false) {
        let text = bytes
        rows.sort { first, second in
            let names = unsafe text.span.bytes
            return names.extracting((descending ? second : first).name)
                .precedes(names.extracting((descending ? first : second).name))
        }
    }

    package init(from reader: inout JuteReader) throws(JuteError) {
        for _ in 0..<(try reader.vectorCount(elementByteCountMin: 5) ?? 0) {
            let name = try reader.copiedBuffer() ?? []
            append(name, try reader.boolean() ? try ViewedZnode(from: &reader) : nil)
        }
        resumeKey = try reader.copiedBuffer()
    }

    package func encode(into builder: ByteBuilder) {
        builder.append(juteVectorCount: rows.count)
        for row in rows {
            unsafe builder.append(juteBuffer: bytes.span.bytes.extracting(row.name))
            builder.append(juteBoolean: row.details != nil)
            guard let (children, stat) = row.details else { continue }
            if let data = row.data {
                unsafe builder.append(juteBuffer: bytes.span.bytes.extracting(data))
            } else {
                builder.appendJuteNull()
            }
            children.encode(into: builder)
            stat.encode(into: builder)
        }
        builder.append(juteBytes: resumeKey)
    }
}
