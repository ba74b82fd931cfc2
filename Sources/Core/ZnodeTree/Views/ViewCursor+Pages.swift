internal import CoreTypes
package import ZooKeeperWire

/// Pages and counts of children.
extension ViewCursor {
    /// Collects the rows of a page.
    private struct PageBuilder {
        private let bytes: ByteBuilder
        private let detail: ChildRange.Detail
        private(set) var rows: [ViewedPage.Row] = []
        /// The rows whose large data has yet to be read.
        private var incomplete: [Int] = []
        private var byteCount = 0

        var hasRoom: Bool { byteCount < ViewCursor.pageByteCountMax }

        init(_ detail: ChildRange.Detail, capacity: Int, _ caches: ReaderCaches) {
            self.detail = detail
            bytes = caches.page
            bytes.removeAll(keepingAtMost: ReaderCaches.keptByteCountMax)
            rows.reserveCapacity(capacity)
        }

        @inline(__always)
        mutating func add(_ child: FoundNode, withName: Bool = true) {
            var row = ViewedPage.Row(name: append(withName ? child.name : .empty))
            byteCount += child.name.count
            if detail != .names { row.details = (child.node.childSet, child.node.stat) }
            if detail == .data, child.node.dataByteCount >= 0 {
                if child.isDataBelow { incomplete.append(rows.count) } else { row.data = append(child.data) }
                byteCount += Int(child.node.dataByteCount)
            }
            rows.append(row)
        }

        mutating func addMissing() { rows.append(ViewedPage.Row(name: 0..<0)) }

        mutating func finish(below parent: NodeID, _ cursor: ViewCursor) throws(TreeFailure) -> ViewedPage {
            for index in incomplete {
                let name = [UInt8](copying: bytes.bytes.extracting(rows[index].name))
                let data = unsafe try cursor.child(name.span.bytes, of: parent, wantsData: true).map { append($0.data) }
                rows[index].data = data
            }
            var page = ViewedPage()
            page.bytes = [UInt8](copying: bytes.bytes)
            page.rows = rows
            return page
        }

        @inline(__always)
        private func append(_ run: ByteRun) -> Range<Int> {
            let start = bytes.count
            unsafe bytes.append(RawSpan(run))
            return start..<bytes.count
        }
    }

    /// Returns the start of a range.
    ///
    /// - Parameter omitsUnreadable: otherwise a child whose Stat the identities may not read fails the page.
    package func page(of path: RawSpan, _ range: ChildRange, omitsUnreadable: Bool = true) throws(TreeFailure)
        -> ViewedPage
    {
        let (parent, moment) = try parent(at: path, of: range)
        if let tie = range.tie, let page = try page(tie, of: parent, range) { return page }
        let countMax = min(range.limit, Self.pageCountMax)
        let capacity = min(countMax, Int(parent.childCount), range.before == nil ? .max : 16)
        var builder = PageBuilder(range.detail, capacity: capacity, caches)
        var omittedCount = 0
        let resumeKey = try forEachChild(of: parent, at: path, in: range) { child in
            guard range.detail == .names || allows(.read, child, moment) else {
                omittedCount += 1
                return omitsUnreadable && omittedCount < Self.pageCountMax
            }
            builder.add(child)
            return builder.rows.count < countMax && builder.hasRoom
        }
        guard omitsUnreadable || omittedCount == 0 else { throw .refused(.noAuth) }
        var page = try builder.finish(below: parent.id, self)
        page.resumeKey = resumeKey
        return page
    }

    /// Counts the start of a range.
    package func count(of path: RawSpan, _ range: ChildRange) throws(TreeFailure) -> (count: Int, resumeKey: [UInt8]?) {
        var count = 0
        let resumeKey = try forEachChild(of: parent(at: path, of: range).node, at: path, in: range, readsRows: false) {
            _ in
            count += 1
            return count < Self.countedCountMax
        }
        return (count, resumeKey)
    }

    /// Reads the children with the first of some names, and at least one. The rows have no names. Like a read by path, it ignores
    /// the parent's ACL.
    package func children(of path: RawSpan, named names: ArraySlice<[UInt8]>) throws(TreeFailure) -> ViewedPage {
        let names = names.prefix(Self.pageCountMax)
        guard let parent = try directory(at: path) else { return ViewedPage(children: names.map { _ in ([], nil) }) }
        var builder = PageBuilder(.data, capacity: names.count, caches)
        var isReadable = true
        try forEachChild(of: parent, named: names, wantsData: true) { child, moment in
            guard let child else {
                builder.addMissing()
                return true
            }
            isReadable = allows(.read, child, moment)
            builder.add(child, withName: false)
            return isReadable && builder.hasRoom
        }
        guard isReadable else { throw .refused(.noAuth) }
        return try builder.finish(below: parent, self)
    }

    private func parent(at path: RawSpan, of range: ChildRange) throws(TreeFailure) -> (node: Znode, moment: Moment) {
        if view?.quotaCount != nil { try check(path, readsChildren: true) }
        guard let (found, moment) = try readable(path, wantsData: false) else { throw .refused(.noNode) }
        guard range.limit > 0 else { throw .refused(.badArguments) }
        return (found.node, moment)
    }

    /// Returns nil if the order of the names is not available, or if the identities may not read one of them.
    private func page(_ tie: TiedRange, of parent: Znode, _ range: ChildRange) throws(TreeFailure) -> ViewedPage? {
        guard parent.childCount > 0 else { return nil }
        let outerStart = tie.prefix + (range.isDescending ? [.max] : [])
        let start = tie.start.flatMap { $0.starts(with: tie.prefix) ? $0 : nil } ?? outerStart
        // The names of deleted children may be among them.
        let countMax = min(max(tie.limit, 64), Self.pageCountMax)
        var group: TiedNames.Group?
        var names: [[UInt8]] = []
        var resumeKey: [UInt8]?
        try enterAlone { tree throws(TreeFailure) in
            let found = try TiedNames.group(tie.prefix, below: parent, &tree)
            guard let ordered = found.names else { return }
            group = found
            guard found.cursor == nil else { return resumeKey = start }
            ordered.forEach(beyond: Array(start.dropFirst(tie.prefix.count)), isDescending: range.isDescending) {
                rest in
                let name = tie.prefix + rest
                guard tie.end.map({ range.isOrdered(name, $0) }) != false else { return false }
                names.append(name)
                return names.count < countMax
            }
        }
        guard let group else { return nil }
        var builder = PageBuilder(range.detail, capacity: 0, caches)
        var examinedCount = 0
        var isReadable = true
        try forEachChild(of: parent.id, named: names[...], wantsData: range.detail == .data) { child, moment in
            examinedCount += 1
            guard let child else { return true }
            isReadable = range.detail == .names || allows(.read, child, moment)
            builder.add(child)
            return isReadable && builder.rows.count < tie.limit && builder.hasRoom
        }
        guard isReadable else { return nil }
        if examinedCount > builder.rows.count {
            try enterAlone { _ in group.missCount += examinedCount - builder.rows.count }
        }
        var page = try builder.finish(below: parent.id, self)
        page.isOfTie = true
        page.resumeKey = examinedCount < names.count || names.count == countMax ? names[examinedCount - 1] : resumeKey
        return page
    }
}
