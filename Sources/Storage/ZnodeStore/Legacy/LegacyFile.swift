internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Reads `znodes.mdb`, the single file of releases up to 0.4, as one partition and its runs. Its pages have no checksums, so
/// only a scan of all rows verifies it. The article *LegacyFile* has the format.
struct LegacyFile {
    private let file: MappedFile
    private let mainRoot: Int
    private let copies = PageCopies()

    private static let versionMax: UInt32 = 2
    private static let runRecordByteCount = 25

    /// Whether the directory's store is this file. It overrides any tables, which an earlier release does not update. The
    /// exception is a file without a checkpoint, which such a release creates if it cannot rebuild the store.
    static func isCurrent(in directory: StoreDirectory) -> Bool {
        guard directory.exists(directory.legacy) else { return false }
        guard directory.exists(directory.current.path) else { return true }
        do { return try StoreView(open(in: directory)).meta() != nil } catch { return true }
    }

    static func open(in directory: StoreDirectory) throws(StoreError) -> TableSet {
        let path = directory.legacy
        let handle = try StoreError.ofFiles { () throws(FileError) in try directory.fileSystem.open(path, []) }
        let byteCount = try StoreError.ofFiles { () throws(FileError) in try handle.byteCount() }
        let meta = try MetaPage.newest(in: handle)
        var geometry = meta.geometry
        // LMDB counts free pages at the end that it has never written.
        geometry.pageCount = min(geometry.pageCount, Int(byteCount) / geometry.pageByteCount)
        let file = try StoreError.ofLMDB { () throws(LMDBError) in
            try MappedFile(path, geometry, in: directory.fileSystem)
        }
        return try LegacyFile(file: file, mainRoot: meta.mainRoot).tables()
    }

    private func tables() throws(StoreError) -> TableSet {
        var manifest = Manifest()
        var base = Manifest.Table(number: 1, geometry: file.geometry, rowByteCount: file.geometry.byteCount)
        for section in Section.allCases { base.roots[section.rawValue] = try root(section.name) }
        manifest.partitions[0].table = base
        var tables = [base.number: OpenTable(file, filter: nil)]
        let marker = try payload([UInt8(ascii: "V")], byteCountMin: 8)
        let version = unsafe marker.span.bytes.integer(at: 0, UInt32.self)
        guard version <= Self.versionMax else {
            throw StoreError(.newerVersion(version), file.path, "open: format version \(version)")
        }
        let list = version == 2 ? try payload([UInt8(ascii: "M")], byteCountMin: 1) : [0]
        let runCount = Int(list[0])
        guard runCount <= TableSet.runCountMax, list.count > runCount * Self.runRecordByteCount else {
            throw StoreError(.damaged, file.path, "open: the table of runs is corrupt")
        }
        for index in 0..<runCount {
            let start = 1 + index * Self.runRecordByteCount
            let slot = list[start + 8]
            let blockCount = unsafe Int(list.span.bytes.integer(at: start + 21, UInt32.self))
            let run = Manifest.Table(number: base.number + runCount - index, roots: [try root("run\(slot)"), 0, 0])
            manifest.runs.append(run)
            tables[run.number] = OpenTable(file, filter: try filter(slot: slot, blockCount: blockCount))
        }
        return TableSet(manifest, tables, path: file.path)
    }

    private func filter(slot: UInt8, blockCount: Int) throws(StoreError) -> RunFilter? {
        var bytes: [UInt8] = []
        var index = 0
        while bytes.count < blockCount * RunFilter.blockByteCount {
            let key = [UInt8(ascii: "F"), slot, UInt8(index >> 8 & 0xFF), UInt8(index & 0xFF)]
            bytes += try payload(key, byteCountMin: RunFilter.blockByteCount)
            index += 1
        }
        return unsafe RunFilter(bytes: bytes.span.bytes)
    }

    private func root(_ name: String) throws(StoreError) -> Int {
        let root = try StoreError.ofLMDB { () throws(LMDBError) in
            try file.root(ofDatabaseNamed: name, mainRoot: mainRoot)
        }
        guard let root else { throw StoreError(.notAStore, file.path, "open: the file lacks the database \(name)") }
        return root
    }

    /// Reads a system row that must exist.
    private func payload(_ key: [UInt8], byteCountMin: Int) throws(StoreError) -> [UInt8] {
        let system = file.database(root: try root(Section.system.name))
        let key = unsafe key.span.bytes
        do throws(LMDBError) {
            if let value = try system.find(key, using: copies),
                let payload = SystemRow.payload(key: key, value: try value.verified()),
                payload.byteCount >= byteCountMin
            {
                return [UInt8](copying: payload)
            }
        } catch {
            throw StoreError(error)
        }
        throw StoreError(.damaged, file.path, "open: the system row \(key.hexadecimal) is missing or corrupt")
    }
}
