package import CoreTypes
internal import LZ4
internal import PosixIO
internal import Synchronization
internal import SystemPackage
package import ZnodeTree
package import ZooKeeperWire

/// A replica's record of the results and changes of applied slots. See the article *Journal*.
///
/// Invariants:
/// - Unless writing it fails, the journal is durable through the checkpoint. Replay supplies the later slots.
/// - No failure of the journal fails a write. It leaves a gap, and the feed never reads across a gap.
///
/// Threading: the driver records. Any thread may read and flush.
package final class Journal: Sendable {
    /// The journal's contents, oldest first: files, closed blocks, and the open block from `start` to `end`.
    private struct State: @unchecked Sendable {
        // Sendable because the builders are used only under the lock, and only copies of their bytes leave it.
        var files: [JournalFile]
        var blocks: [JournalBlock] = []
        var blockByteCount = 0
        package var start: JournalPosition
        var end: JournalPosition
        let results = ByteBuilder()
        let changes = ByteBuilder()
        /// The position after the last gap in the changes.
        var oldest: Zxid
        /// The results of the slots that the log still has are kept beyond the retention time.
        var firstLoggedSlot = Slot.none
        var notice: Notice?
        /// The newest blocks that were written. A consumer that keeps up reads these instead of their file.
        var recent: [JournalBlock] = []
        var bookmarks = JournalBookmarks()
        /// Covers the changes after `aclsStart`. The files of an earlier run are added when a reader first needs them.
        var acls: LatestACLs
        var aclsStart: Zxid
        package var status = JournalStatus()

        /// The blocks in memory that hold the changes after `zxid`, or else the file that does.
        func source(after zxid: Int64) -> (file: JournalFile?, blocks: [JournalBlock]) {
            let isUnread = { (end: JournalPosition) in end.zxid.wireValue > zxid }
            if let last = files.last, isUnread(last.end), recent.first.map({ isUnread($0.start) }) ?? true {
                return (files.first { isUnread($0.end) }, [])
            }
            let closed = recent.filter { isUnread($0.end) } + blocks.filter { isUnread($0.end) }
            return (nil, isUnread(end) ? closed + [openBlock] : closed)
        }

        /// The oldest position that a reader may have.
        func oldestZxid(checksACLs: Bool) -> Int64 { max(oldest.wireValue, checksACLs ? acls.forgottenZxid : 0) }

        /// The newest file whose ACLs a reader at `zxid` needs, and that `acls` lacks.
        func fileWithUnknownACLs(after zxid: Int64) -> JournalFile? {
            guard oldestZxid(checksACLs: true) <= zxid, zxid < aclsStart.wireValue else { return nil }
            return files.last { $0.start.zxid < aclsStart }
        }

        mutating func noteWritten(through slot: Slot, keepingByteCount byteCountMax: Int) {
            recent += blocks.prefix { $0.end.slot <= slot }
            var byteCount = recent.reduce(0) { $0 + $1.byteCount }
            while byteCount > byteCountMax { byteCount -= recent.removeFirst().byteCount }
            removeBlocks(through: slot)
        }

        var openBlock: JournalBlock {
            JournalBlock(
                start: start, end: end, results: [UInt8](copying: results.bytes),
                changes: [UInt8](copying: changes.bytes))
        }

        mutating func closeBlock() {
            guard start != end else { return }
            blocks.append(openBlock)
            blockByteCount += results.count + changes.count
            start = end
            results.removeAll()
            changes.removeAll(keepingAtMost: 1_048_576)
        }

        mutating func removeBlocks(through slot: Slot) {
            blocks.removeAll { $0.end.slot <= slot }
            blockByteCount = blocks.reduce(0) { $0 + $1.byteCount }
        }
    }

    private struct Writer {
        let codec = BlockCodec()
        /// The file that this process wrote last, and its contents if it is small enough to be extended.
        var last: JournalFile?
        let bytes = ByteBuilder()
        /// When the oldest part of `last` was written.
        var firstTime: UInt64 = 0
        var isFailing = false
    }

    package let options: JournalOptions
    private let folder: JournalFolder
    private let wallClock: @Sendable () -> WallClockTime
    private let state: Mutex<State>
    /// Held while files are written or removed. Take it before `state`.
    private let writer = Mutex(Writer())
    private let thread = Mutex<DedicatedThread?>(nil)
    private let signal = WakeSignal()
    private let isStopping = Atomic(false)

    /// The limit on the closed blocks in memory, apart from the oldest and the newest, which can have any size.
    private static let unwrittenByteCountMax = 128 * 1_048_576

    /// Opens the journal, and drops its slots after the checkpoint.
    package init(
        _ folder: JournalFolder, at checkpoint: JournalPosition, _ options: JournalOptions,
        wallClock: @escaping @Sendable () -> WallClockTime
    ) {
        (self.folder, self.options, self.wallClock) = (folder, options, wallClock)
        var (files, oldest, notice) = ([JournalFile](), checkpoint, Notice?.none)
        do throws(FileError) {
            files = try folder.files(through: checkpoint)
            try folder.removeAll(except: files)
        } catch {
            notice = Notice("cannot open the journal", ["error": error])
        }
        for file in files.reversed() {
            guard file.hasChanges, file.end == oldest else { break }
            oldest = file.start
        }
        state = Mutex(
            State(
                files: files, start: checkpoint, end: checkpoint, oldest: oldest.zxid, notice: notice,
                acls: LatestACLs(byteCountMax: options.aclByteCountMax), aclsStart: checkpoint.zxid))
    }

    private var now: UInt64 { UInt64(clamping: wallClock().rawValue) }

    package var status: JournalStatus {
        state.withLock { state in
            var status = state.status
            status.byteCount = state.files.reduce(0) { $0 + $1.byteCount }
            status.unwrittenByteCount = state.blockByteCount + state.results.count + state.changes.count
            if options.keepsChanges { status.oldestZxid = state.oldest.wireValue }
            return status
        }
    }

    // MARK: Recording

    package func makeRecorder() -> ChangeRecorder? { options.keepsChanges ? ChangeRecorder() : nil }

    /// - Returns: whether enough has accumulated for a file.
    @discardableResult
    package func record(_ slot: Slot, lastZxid: Zxid, _ output: ApplyOutput) -> Bool {
        let (position, changes) = (JournalPosition(slot: slot, zxid: lastZxid), output.changes?.bytes)
        if let changes, changes.count > JournalBlock.byteCountMax - options.blockByteCount { skip(to: position) }
        let isDue = state.withLock { state in
            guard slot > state.end.slot else { return false }
            ResultRun.append(output, of: slot, to: state.results)
            if let changes { state.changes.append(changes.bytes) }
            state.end = position
            if let changes, output.changes?.mayHaveACLChange == true { try? state.acls.add(changes.bytes) }
            guard state.results.count + state.changes.count >= options.blockByteCount else { return false }
            if state.blockByteCount - (state.blocks.first?.byteCount ?? 0) > Self.unwrittenByteCountMax {
                state.removeBlocks(through: slot)
                state.oldest = state.start.zxid
                state.notice = Notice(
                    "the journal dropped changes that it could not write in time; check the data disk")
            }
            state.closeBlock()
            return state.blockByteCount >= options.fileByteCount
        }
        if isDue { signal.signal() }
        return isDue
    }

    /// Leaves a gap for the slots that this replica did not apply itself.
    package func skip(to position: JournalPosition) {
        state.withLock { state in
            guard position.slot > state.end.slot else { return }
            state.closeBlock()
            (state.start, state.end, state.oldest) = (position, position, position.zxid)
        }
    }

    package func logBegins(at slot: Slot) { state.withLock { $0.firstLoggedSlot = slot } }

    /// A line for the server log.
    package func takeNotice() -> Notice? { state.withLock { $0.notice.take() } }

    // MARK: Writing

    /// Starts the thread that writes changes between checkpoints. Results alone are too small to need it.
    package func start() {
        guard options.keepsChanges else { return }
        let started = DedicatedThread(name: "aviary-journal", niceness: 5) { [self] in
            while !isStopping.load(ordering: .acquiring) {
                _ = signal.wait(nanoseconds: 10_000_000_000)
                writer.withLock { writer in
                    // After a failure, only checkpoints try again.
                    while !writer.isFailing, state.withLock({ $0.blockByteCount >= options.fileByteCount }) {
                        writeFile(&writer)
                    }
                    prune()
                }
            }
        }
        thread.withLock { $0 = started }
    }

    package func stop() {
        isStopping.store(true, ordering: .releasing)
        signal.signal()
        thread.withLock { $0.take() }?.join()
    }

    /// Makes every recorded slot durable, if the disk allows. Call it before each checkpoint.
    package func flush() {
        let last = state.withLock { state in
            state.closeBlock()
            return state.end.slot
        }
        writer.withLock { writer in
            repeat {
                writeFile(&writer)
            } while !writer.isFailing && state.withLock({ $0.blocks.first?.start.slot ?? last }) < last
            prune()
        }
    }

    /// Writes the oldest closed blocks. They extend a copy of the last file if that is small, which bounds the number
    /// of files.
    private func writeFile(_ writer: inout Writer) {
        // With a shared array, the driver's next append would copy it, or Thread Sanitizer would report a race.
        let blocks = state.withLock { state in state.blocks.map(\.self) }
        let (newest, bytes) = (state.withLock { $0.files.last }, writer.bytes)
        guard var end = blocks.first?.start else { return }
        // Extending a file renews its time, which must not keep its oldest changes much beyond the retention.
        let isYoung = !options.keepsChanges || now <= writer.firstTime + options.retentionMilliseconds / 8
        let extended = isYoung && bytes.count > 0 && writer.last == newest && newest?.end == end ? newest : nil
        if extended == nil {
            bytes.removeAll()
            writer.firstTime = now
        }
        let start = extended?.start ?? end
        var (size, yields) = (0, YieldSchedule())
        for block in blocks where block.start == end && size < options.fileByteCount {
            block.encode(into: bytes, writer.codec)
            yields.yieldIfDue()
            (end, size) = (block.end, size + block.byteCount)
        }
        var file = JournalFile(
            hasChanges: options.keepsChanges, start: start, end: end, time: now,
            byteCount: bytes.count)
        do throws(FileError) {
            if writer.last == nil { try folder.create() }
            try folder.write(bytes.bytes, as: &file)
            (writer.last, writer.isFailing) = (file, false)
            state.withLock { [file] state in
                if extended != nil { state.files.removeLast() }
                state.files.append(file)
                state.noteWritten(
                    through: file.end.slot, keepingByteCount: options.keepsChanges ? options.fileByteCount / 2 : 0)
            }
            if let extended { folder.remove(extended) }
        } catch {
            if !writer.isFailing { state.withLock { $0.notice = Notice("cannot write the journal", ["error": error]) } }
            (writer.last, writer.isFailing) = (nil, true)
        }
        if bytes.count >= options.blockByteCount { bytes.removeAll(keepingAtMost: 2 * options.fileByteCount) }
    }

    private func prune() {
        let now = now
        let obsolete = state.withLock { state in
            state.bookmarks.expire(at: now)
            var (size, count) = (state.files.reduce(0) { $0 + $1.byteCount }, 0)
            for file in state.files {
                let isExpired = file.time + options.retentionMilliseconds <= now
                guard size > options.byteCountMax || isExpired else { break }
                state.oldest = max(state.oldest, file.end.zxid)
                guard size > options.byteCountMax || file.end.slot < state.firstLoggedSlot else { continue }
                (size, count) = (size - file.byteCount, count + 1)
            }
            state.acls.forget(through: state.oldest.wireValue)
            defer { state.files.removeFirst(count) }
            return Array(state.files.prefix(count))
        }
        for file in obsolete { folder.remove(file) }
    }

    // MARK: Reading

    /// Returns a page of the change feed. It reads one file, or about as much from memory, so the page can be empty
    /// although more follows.
    ///
    /// - Parameters:
    ///   - identities: the reader's; nil to check no ACL.
    ///   - lastZxid: later changes are left out, so that a reply shows nothing newer than the zxid in its header.
    /// - Throws: if a permission or a resource is missing.
    package func page(_ request: ChangePageRequest, identities: [UInt8]?, through lastZxid: Int64 = .max)
        throws(EngineError) -> ChangePage
    {
        guard options.keepsChanges else { return ChangePage(.disabled) }
        let isUnread = { (end: JournalPosition) in end.zxid.wireValue > request.position.zxid }
        if identities != nil, try loadACLs(after: request.position.zxid) == false {
            let newest = min(state.withLock { $0.end.zxid.wireValue }, lastZxid)
            return ChangePage(.ok, position: request.position, newestZxid: newest)
        }
        while true {
            var (file, blocks, firstOffset) = (JournalFile?.none, [JournalBlock](), 0)
            let (oldest, newest) = state.withLock { state in
                if let bookmark = state.bookmarks.take(at: request.position) {
                    (blocks, firstOffset) = ([bookmark.block], bookmark.offset)
                } else {
                    (file, blocks) = state.source(after: request.position.zxid)
                }
                return (state.oldestZxid(checksACLs: identities != nil), min(state.end.zxid.wireValue, lastZxid))
            }
            guard request.position.zxid >= oldest else {
                state.withLock { $0.status.tooOldCount += 1 }
                return ChangePage(.tooOld, position: FeedPosition(zxid: oldest), newestZxid: newest)
            }
            var filter = ChangeFilter(request, identities: identities, byteCountMax: options.pageByteCount)
            func add(_ block: JournalBlock) throws -> Bool {
                let changes = block.changes
                unsafe try filter.add(
                    changes.span.bytes, from: firstOffset, through: min(block.end.zxid.wireValue, newest)
                ) { path, czxid, zxid in
                    state.withLock { $0.acls.acl(of: path, czxid: czxid, after: zxid) }
                }
                if let offset = filter.endOffset, block.byteCount > 2 * options.pageByteCount {
                    let bookmark = JournalBookmarks.Bookmark(
                        position: filter.position, block: block, offset: offset, time: now)
                    state.withLock { $0.bookmarks.add(bookmark) }
                }
                return !filter.isFull
            }
            do {
                for block in blocks.prefix(64) { guard try add(block) else { break } }
                if let file {
                    let bytes = try folder.read(file) ?? []
                    guard unsafe JournalBlock.decode(bytes.span.bytes, of: file, where: isUnread, add) else {
                        noteUnreadable(file)
                        continue
                    }
                }
            } catch {
                throw EngineError(.directoryNotUsable, "cannot read the journal: \(error)")
            }
            // An ACL that this page needed may have been forgotten meanwhile.
            if identities != nil, state.withLock({ $0.acls.forgottenZxid }) > request.position.zxid { continue }
            var page = ChangePage(.ok, position: filter.position, newestZxid: newest)
            page.records = filter.records
            state.withLock { state in
                state.status.pageCount += 1
                state.status.sentByteCount += page.records.count
                if file != nil { state.status.fileReadCount += 1 }
            }
            return page
        }
    }

    /// Adds the ACLs in one file of an earlier run, if a reader at `zxid` needs them. A request thus never takes long.
    ///
    /// - Returns: false if more files remain.
    private func loadACLs(after zxid: Int64) throws(EngineError) -> Bool {
        guard let file = state.withLock({ $0.fileWithUnknownACLs(after: zxid) }) else { return true }
        func add(_ block: JournalBlock) throws -> Bool {
            let changes = block.changes
            try state.withLock { unsafe try $0.acls.add(changes.span.bytes) }
            return true
        }
        let bytes: [UInt8]
        do { bytes = try folder.read(file) ?? [] } catch {
            throw EngineError(.directoryNotUsable, "cannot read the journal: \(error)")
        }
        if unsafe JournalBlock.decode(bytes.span.bytes, of: file, where: { _ in true }, add) {
            state.withLock { $0.aclsStart = min($0.aclsStart, file.start.zxid) }
        } else {
            noteUnreadable(file)
        }
        return state.withLock { $0.fileWithUnknownACLs(after: zxid) } == nil
    }

    /// Turns a file into a gap, unless it was only replaced or pruned while it was being read.
    private func noteUnreadable(_ file: JournalFile) {
        state.withLock { state in
            guard state.files.contains(file) else { return }
            state.oldest = max(state.oldest, file.end.zxid)
            state.notice = Notice(
                "a journal file is corrupt or missing, so the change feed begins after it",
                ["path": "\(folder.path)/\(file.name)"])
        }
    }
}
