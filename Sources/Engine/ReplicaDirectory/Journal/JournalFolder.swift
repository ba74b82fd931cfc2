package import CoreTypes
internal import PosixIO
internal import SystemPackage
package import ZnodeTree

/// An immutable file of the journal. Its name holds all of this, so a start reads no file.
struct JournalFile: Equatable, Sendable {
    var name = ""
    var hasChanges: Bool
    package var start: JournalPosition
    /// The file may also hold later slots, which are ignored.
    var end: JournalPosition
    /// When the file was written, in milliseconds since 1970.
    var time: UInt64
    package var byteCount: Int
}

/// The journal's files in a data directory.
package struct JournalFolder: Sendable {
    let path: FilePath
    private let fileSystem: any FileSystem
    /// The format version and the incarnation.
    private let prefix: String

    package init(_ directory: DataDirectory, _ incarnation: Incarnation) {
        path = directory.path.appending(entry: .journal)
        fileSystem = directory.fileSystem
        prefix = "j1-\(String(incarnation.value.low, radix: 16))-"
    }

    /// The files in order. Each one ends where the next begins, or earlier.
    ///
    /// - Parameter limit: the position after which all slots are ignored.
    func files(through limit: JournalPosition? = nil) throws(FileError) -> [JournalFile] {
        var (files, limit) = ([JournalFile](), limit)
        for var file in try names().compactMap(parse).sorted(by: {
            ($0.start.slot, $0.end.slot) > ($1.start.slot, $1.end.slot)
        }) {
            if let limit, file.end.slot > limit.slot { file.end = limit }
            guard file.start.slot < file.end.slot else { continue }
            files.append(file)
            limit = file.start
        }
        return files.reversed()
    }

    private func names() throws(FileError) -> [String] {
        guard try fileSystem.exists(path) else { return [] }
        return try fileSystem.list(path)
    }

    private func parse(_ name: String) -> JournalFile? {
        guard name.hasPrefix(prefix) else { return nil }
        let fields = name.dropFirst(prefix.count).split(separator: "-").compactMap { UInt64($0, radix: 16) }
        guard fields.count == 7, fields.allSatisfy({ $0 <= Int64.max }), fields[5] <= UInt32.max else { return nil }
        return JournalFile(
            name: name, hasChanges: fields[6] == 1,
            start: JournalPosition(slot: Slot(rawValue: fields[0]), zxid: Zxid(rawValue: fields[1])),
            end: JournalPosition(slot: Slot(rawValue: fields[2]), zxid: Zxid(rawValue: fields[3])), time: fields[4],
            byteCount: Int(fields[5]))
    }

    /// Names a file, and writes it atomically. Durable on return.
    func write(_ bytes: RawSpan, as file: inout JournalFile) throws(FileError) {
        let fields: [UInt64] = [
            file.start.slot.rawValue, file.start.zxid.rawValue, file.end.slot.rawValue, file.end.zxid.rawValue,
            file.time,
            UInt64(file.byteCount), file.hasChanges ? 1 : 0,
        ]
        file.name = prefix + fields.map { String($0, radix: 16) }.joined(separator: "-")
        do throws(FileError) {
            try fileSystem.replaceFile(path.appending(file.name), with: bytes)
        } catch {
            for name in [file.name, file.name + ".new"] { try? fileSystem.remove(path.appending(name)) }
            throw error
        }
    }

    func create() throws(FileError) { try fileSystem.createDirectories(path) }

    /// Returns nil if the file is missing, too long or lost by the disk.
    func read(_ file: JournalFile) throws(FileError) -> [UInt8]? {
        do throws(FileError) {
            return try fileSystem.readFile(path.appending(file.name), byteCountMax: file.byteCount)
        } catch {
            if error.provesCorruption || error.errno == .noSuchFileOrDirectory || error.errno == .fileTooLarge {
                return nil
            }
            throw error
        }
    }

    /// The next start removes a file that cannot be removed now.
    func remove(_ file: JournalFile) { try? fileSystem.remove(path.appending(file.name)) }

    /// Removes superseded and unfinished files, and those of other incarnations.
    func removeAll(except files: [JournalFile]) throws(FileError) {
        let kept = Set(files.map(\.name))
        for name in try names() where name.hasPrefix("j1-") && !kept.contains(name) {
            try fileSystem.remove(path.appending(name))
        }
    }
}

/// Reads the results in a journal, for an offline tool. It keeps those of one file in memory.
package struct RecordedResults {
    private let folder: JournalFolder
    private var files: [JournalFile]
    private var loaded: (file: JournalFile, runs: [Slot: [ResultRun]])?

    package init(_ folder: JournalFolder) {
        self.folder = folder
        files = (try? folder.files()) ?? []
    }

    /// Returns nil if the journal has no readable results for the slot.
    package mutating func runs(of slot: Slot) -> [ResultRun]? {
        func holds(_ file: JournalFile) -> Bool { file.start.slot < slot && slot <= file.end.slot }
        if let loaded, holds(loaded.file) { return loaded.runs[slot] }
        guard files.contains(where: holds) else { return nil }
        // A running server may have replaced the file.
        files = (try? folder.files()) ?? []
        guard let file = files.first(where: holds) else { return nil }
        var runs: [Slot: [ResultRun]] = [:]
        let bytes = (try? folder.read(file)) ?? []
        _ = unsafe JournalBlock.decode(bytes.span.bytes, of: file, where: { _ in true }) { block in
            let results = block.results
            let decoded = unsafe ResultRun.all(in: results.span.bytes)
            for run in decoded { runs[run.slot, default: []].append(run) }
            return true
        }
        loaded = (file, runs)
        return runs[slot]
    }
}
