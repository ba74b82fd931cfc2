import CoreTypes
import TestDoubles
import Testing
import ZooKeeperWire

@testable import ZnodeTree

/// Applies the same random commands to a tree that executes large writes in steps, and to one that does not.
private final class TreePair {
    private final class Side {
        let base = ModelZnodeBase()
        var tree: ZnodeTree
        var watches = WatchTable()
        var views: [TreeView] = []

        init() throws { tree = try ZnodeTree.open(base) }

        let output = ApplyOutput()
        private var firedCount = 0
        private var notifications: [String] = []

        /// Fires the events of the commands before `end`.
        func fire(before end: Int32) {
            let output = output
            var fired = FiredWatches()
            for event in output.events[firedCount...] where event.commandIndex < end {
                watches.fire(event.type, path: output.path(of: event), into: &fired)
                if !fired.isEmpty { notifications.append("\(event.type) \([UInt8](copying: output.path(of: event)))") }
                firedCount += 1
            }
        }

        /// Returns the slot's results, notifications and changes.
        func endSlot() -> [String] {
            fire(before: .max)
            let output = output
            let results = output.results.map { "\($0.zxid) \($0.error) \([UInt8](copying: output.body(of: $0)))" }
            defer {
                output.removeAll()
                (firedCount, notifications) = (0, [])
            }
            let changes = (output.changes?.bytes).map { [UInt8](copying: $0.bytes) }
            return results + notifications + ["\(tree.nodeCount) \(tree.ephemeralCount) \(changes ?? [])"]
        }

        func openView() {
            if views.count == 3 { tree.views.close(views.removeFirst()) }
            views.append(tree.openView(until: Tick(rawValue: 1), byteCountMax: .max))
        }

        func readViews(_ path: [UInt8]) throws -> [[[UInt8]]] {
            try views.map { view in
                guard let znode = try tree.znode(at: path, in: view)
                else { return [] }
                let page = try tree.children(of: path, ChildRange(), in: view)
                #expect(page.children.count == znode.stat.numChildren)
                let values = try tree.children(
                    of: path, ChildRange(isDescending: true, detail: .data), in: view)
                #expect(values.children.map(\.name).reversed() == page.children.map(\.name))
                let counted = try tree.count(of: path, ChildRange(), in: view)
                #expect(counted.count == page.children.count)
                return [znode.data ?? []] + values.children.map { $0.znode?.data ?? [] } + page.children.map(\.name)
            }
        }

        func read(_ path: [UInt8]) throws -> [[UInt8]] {
            let data = ByteBuilder()
            guard (try? tree.getData(path.span.bytes, identities: RawSpan(), into: data)) != nil,
                let node = try tree.znode(at: path.span.bytes)
            else { return [] }
            let view = try SubtreeView(of: &tree, directory: RawSpan(), for: path.span.bytes)
            try view.read { data.append(bigEndian: Int32(try $0.countBelow(path.span.bytes, identities: RawSpan()))) }
            let directory = try SubtreeView(of: &tree, directory: path.span.bytes, for: path.span.bytes)
            #expect(try directory.read { try $0.znode(at: path.span.bytes) } == node)
            #expect(try directory.read { try $0.childNames(of: node) } == tree.childNames(of: node))
            try tree.forEachChild(of: node, after: []) { child in
                data.append(child.name)
                return true
            }
            return try [[UInt8](copying: data.bytes)] + tree.childNames(of: node)
        }
    }

    private let whole: Side
    private let stepwise: Side
    private var random: SplitMix64
    private var sessions: [(id: UInt64, sequence: UInt64)] = []
    private var lastSession: UInt64 = 1 << 56
    private(set) var hiddenSlotCount = 0
    private(set) var countingSlotCount = 0
    private(set) var splitSlotCount = 0
    private(set) var trialCount = 0
    private(set) var pauseCount = 0

    init(seed: UInt64) throws {
        (whole, stepwise, random) = (try Side(), try Side(), SplitMix64(seed: seed))
        stepwise.tree.spreadLargeWrites(stepSize: 1)
        if seed.isMultiple(of: 3) { for side in [whole, stepwise] { side.output.changes = ChangeRecorder() } }
    }

    private func draw(_ count: Int) -> Int { Int.random(in: 0..<count, using: &random) }

    private func drawPath() -> String {
        let names = ["a", "b", "c", String(repeating: "l", count: 600)]
        return (0..<[0, 1, 1, 2, 2, 2][draw(6)]).reduce(["/a", "/b"][draw(2)]) { path, _ in "\(path)/\(names[draw(4)])"
        }
    }

    private func drawQuotaPath() -> String {
        "/zookeeper/quota" + ["/a", "/a", "/a/b"][draw(3)] + ["", "/zookeeper_limits", "/zookeeper_stats"][draw(3)]
    }

    private func drawOperation(into body: ByteBuilder) -> OpCode {
        let isQuota = draw(stepwise.tree.large.count == nil ? 4 : 60) == 0
        let path = isQuota ? drawQuotaPath() : drawPath()
        let data =
            isQuota
            ? Array("count=1,bytes=1;countHardLimit=\([15, 999, 999][draw(3)])".utf8)
            : [UInt8](repeating: 7, count: [0, 3, 2_000][draw(3)])
        switch draw(100) {
        case 0..<65:
            let isEphemeral = isQuota ? draw(30) == 0 : draw(4) < [0, 0, 1, 3][path.count { $0 == "/" }]
            body.append(createRequest: path, data: data, mode: isEphemeral ? .ephemeral : .persistent)
            return .create2
        case 65..<77:
            body.append(setDataRequest: path, data: data, version: -1)
            return .setData
        case let number:
            body.append(deleteRequest: path, version: -1)
            return number >= 98 ? .removeRecursive : .delete
        }
    }

    /// A multi that creates quotas again, between other operations.
    private func drawNewQuotas(into body: ByteBuilder) {
        for _ in 0...draw(3) {
            let (part, path) = (ByteBuilder(), "/zookeeper/quota" + ["/a", "/a/b"][draw(2)] + "/zookeeper_stats")
            MultiHeader(operation: .tryRemove, error: .ok).encode(into: body)
            body.append(deleteRequest: path, version: -1)
            MultiHeader(operation: .create, error: .ok).encode(into: body)
            body.append(createRequest: path, data: nil, mode: draw(8) == 0 ? .ephemeral : .persistent)
            guard draw(2) == 0 else { continue }
            MultiHeader(operation: drawOperation(into: part), error: .ok).encode(into: body)
            body.append(part.bytes)
        }
        MultiHeader.end.encode(into: body)
    }

    /// A multi that is long enough to pause. Its operations rarely fail, except for the last.
    private func drawLongMulti(into body: ByteBuilder) {
        for _ in 0..<MultiCommit.stepCountMin + draw(4) - 2 {
            let path = ["/a", "/b"][draw(2)] + ["", "/a", "/b", "/c"][draw(4)]
            let kind: OpCode = draw(3) == 0 ? .tryRemove : .createIfNotExists
            MultiHeader(operation: kind, error: .ok).encode(into: body)
            if kind == .tryRemove {
                body.append(deleteRequest: path, version: -1)
            } else {
                body.append(createRequest: path, data: [UInt8](repeating: 9, count: [1, 2_000][draw(2)]))
            }
        }
        let part = ByteBuilder()
        MultiHeader(operation: drawOperation(into: part), error: .ok).encode(into: body)
        body.append(part.bytes)
        MultiHeader.end.encode(into: body)
    }

    /// A multi that has paused is invisible, also to a view that opens meanwhile.
    private func expectFormerState() throws {
        pauseCount += 1
        if draw(8) == 0 { for side in [whole, stepwise] { side.openView() } }
        let path = Array(drawPath().utf8)
        try #require(try stepwise.readViews(path) == whole.readViews(path))
        let znodes = [whole, stepwise].map {
            try? $0.tree.committedZnode(at: path)
        }
        try #require(znodes[0] == znodes[1])
    }

    private func drawCommand(into proposal: ByteBuilder) {
        let body = ByteBuilder()
        var kind = OpCode.multi.rawValue
        let index = sessions.count < 2 ? sessions.count : draw(2)
        if index == sessions.count {
            lastSession += 1
            sessions.append((lastSession, 0))
            kind = InternalCommand.openSession.rawValue
            OpenSessionBody(replica: .none, timeoutMilliseconds: 9, password: .zero, isHidden: false).append(to: body)
        } else if draw(50) == 0 {
            kind = OpCode.closeSession.rawValue
        } else if draw(25) == 0 {
            drawNewQuotas(into: body)
        } else if draw(20) == 0 {
            drawLongMulti(into: body)
        } else if draw(4) > 0 {
            kind = drawOperation(into: body).rawValue
        } else {
            for _ in 0...draw(3) {
                let part = ByteBuilder()
                MultiHeader(operation: drawOperation(into: part), error: .ok).encode(into: body)
                body.append(part.bytes)
            }
            MultiHeader.end.encode(into: body)
        }
        let (id, sequence) = sessions[index]
        let header = CommandHeader(
            kind: kind, session: SessionID(rawValue: id), attachment: AttachmentID(rawValue: id), sequence: sequence)
        CommandWriter.append(header, identities: RawSpan(), body: body.bytes, to: proposal)
        sessions[index].sequence += 1
        if header.endsSession { sessions.remove(at: index) }
    }

    private func changeWatch() {
        let (path, kind) = (Array(drawPath().utf8), WatchKind.allCases[draw(4)])
        let (watcher, isAdded) = (AttachmentID(rawValue: 4), draw(5) == 0)
        for side in [whole, stepwise] {
            _ = side.watches.remove(watcher, .any, path: path.span.bytes)
            if isAdded { side.watches.add(watcher, kind, path: path.span.bytes) }
        }
    }

    /// Applies a slot in steps, with reads and background work in between.
    private func applyStepwise(_ proposal: ByteBuilder) throws {
        let (slot, output) = (stepwise.tree.appliedSlot.next, stepwise.output)
        while true {
            let done = try stepwise.tree.advance(
                slot: slot, proposal: proposal.bytes, watches: &stepwise.watches, keepsAllEvents: output.changes != nil,
                into: output)
            stepwise.fire(before: done.commands.upperBound)
            if done.isLast { return }
            if stepwise.tree.isWithinCommand {
                if done.commands.upperBound == 0 { try expectFormerState() }
                continue
            }
            if !done.commands.isEmpty { splitSlotCount += 1 }
            if !stepwise.tree.large.trial.isEmpty { trialCount += 1 }
            try stepwise.tree.continueDeferredWork()
            // The trees are equal until the first command has run.
            guard done.commands.upperBound == 0 else { continue }
            changeWatch()
            let path = Array(drawPath().utf8)
            try #require(try stepwise.read(path) == whole.read(path))
        }
    }

    /// - Parameter version: the quotas that exist when it rises to 2 are counted at once.
    func step(version: UInt16) throws {
        let (proposal, count) = (ByteBuilder(), 1 + draw(draw(8) == 0 ? 8 : 2))
        ProposalHeader(commandCount: UInt32(count), time: .zero, version: version, enforcesQuotas: true)
            .append(to: proposal)
        for _ in 0..<count { drawCommand(into: proposal) }
        changeWatch()
        if draw(2) == 0 { stepwise.tree.lookAhead(proposal.bytes) }
        if !stepwise.tree.large.cleanup.isEmpty { hiddenSlotCount += 1 }
        if stepwise.tree.large.count != nil { countingSlotCount += 1 }
        try applyStepwise(proposal)
        try whole.tree.apply(slot: whole.tree.appliedSlot.next, proposal: proposal.bytes, into: whole.output)
        try #require(stepwise.endSlot() == whole.endSlot())
        if draw(3) == 0 { try stepwise.tree.continueDeferredWork() }
        let path = Array((draw(40) == 0 ? drawQuotaPath() : drawPath()).utf8)
        try #require(try stepwise.read(path) == whole.read(path))
        if draw(8) == 0 { for side in [whole, stepwise] { side.openView() } }
        let viewed = Array(drawPath().utf8)
        try #require(try stepwise.readViews(viewed) == whole.readViews(viewed))
        if !stepwise.tree.hasDeferredWork { try #require(stepwise.tree.digest() == whole.tree.digest()) }
        if draw(10) == 0 { try stepCheckpoint() }
    }

    private func stepCheckpoint() throws {
        if stepwise.tree.frozenDelta != nil {
            for side in [whole, stepwise] { try side.tree.dropFrozen() }
        } else if !stepwise.tree.hasDeferredWork {
            for side in [whole, stepwise] { side.base.writeCheckpoint(side.tree.freeze()) }
            try #require(stepwise.base.rows.map(\.value) == whole.base.rows.map(\.value))
            try #require(stepwise.base.systemRows.map(\.value) == whole.base.systemRows.map(\.value))
        }
    }
}

@Suite("Large writes")
struct LargeWriteTests {
    @Test("more seeds give the same results in steps", arguments: 3...6)
    func equivalenceCampaign(seed: Int) throws { try equivalence(seed: seed) }

    @Test("results, notifications, reads, views and checkpoints do not depend on the steps", arguments: 1...2)
    func equivalence(seed: Int) throws {
        let pair = try TreePair(seed: UInt64(seed))
        for number in 0..<3_000 { try pair.step(version: number < 300 ? 1 : 2) }
        #expect(pair.hiddenSlotCount > 50 && pair.countingSlotCount > 50)
        #expect(pair.splitSlotCount > 50 && pair.trialCount > 10 && pair.pauseCount > 200)
    }

    /// A tree with a step size of 10, and a checkpoint with 1,000 ephemerals under `/a`.
    private func makeDriver() throws -> TreeDriver {
        let driver = try TreeDriver()
        driver.version = 2
        driver.tree.spreadLargeWrites(stepSize: 10)
        try driver.open()
        _ = try driver.create("/a")
        for number in 0..<1_000 { _ = try driver.create("/a/\(number)", .ephemeral) }
        driver.base.writeCheckpoint(driver.tree.freeze())
        try driver.tree.dropFrozen()
        return driver
    }

    /// Applies a slot of commands of the driver's session, and returns the cost of each step.
    @discardableResult
    private func advance(
        _ driver: TreeDriver, _ commands: [(CommandHeader, ByteBuilder)], afterStep: () -> Void = {}
    ) throws -> [Int] {
        let (proposal, output, slot) = (ByteBuilder(), ApplyOutput(), driver.tree.appliedSlot.next)
        ProposalHeader(commandCount: UInt32(commands.count), time: .zero, version: 2).append(to: proposal)
        for (header, body) in commands {
            CommandWriter.append(header, identities: RawSpan(), body: body.bytes, to: proposal)
        }
        var (watches, costs) = (WatchTable(), [Int]())
        while driver.tree.appliedSlot < slot, costs.count < 1_000 {
            costs.append(
                try driver.tree.advance(
                    slot: slot, proposal: proposal.bytes, watches: &watches, keepsAllEvents: false, into: output
                ).cost)
            afterStep()
        }
        #expect(output.results.allSatisfy { $0.error == .ok })
        return costs
    }

    @discardableResult
    private func expire(_ driver: TreeDriver) throws -> [Int] {
        let header = CommandHeader(.expireSession, session: driver.session, attachment: driver.attachment)
        return try advance(
            driver, [(CommandHeader(.noOp, session: .none, attachment: .none), ByteBuilder()), (header, ByteBuilder())])
    }

    /// Applies one multi for each list of paths to create.
    private func create(_ driver: TreeDriver, _ lists: [[String]]) throws -> [Int] {
        var sequence = driver.tree.session(driver.session)?.nextSequence ?? 0
        let commands = lists.map { paths in
            let body = ByteBuilder()
            for path in paths {
                MultiHeader(operation: .create, error: .ok).encode(into: body)
                body.append(createRequest: path, data: nil)
            }
            MultiHeader.end.encode(into: body)
            defer { sequence += 1 }
            let (kind, session) = (OpCode.multi.rawValue, driver.session)
            return (
                CommandHeader(kind: kind, session: session, attachment: driver.attachment, sequence: sequence), body
            )
        }
        return try advance(driver, commands)
    }

    private func quota(_ path: String) -> [String] {
        ["", "/zookeeper_limits", "/zookeeper_stats"].map { "/zookeeper/quota\(path)\($0)" }
    }

    @Test("a slot of many commands runs in steps of a fixed cost")
    func slotSteps() throws {
        let costs = try create(try makeDriver(), (0..<100).map { ["/b\($0)", "/c\($0)", "/d\($0)"] })
        #expect(costs == Array(repeating: 40, count: 10))
    }

    @Test("ending a session changes one row, and each step of the clean-up changes a fixed number")
    func sessionSteps() throws {
        let driver = try makeDriver()
        #expect(try expire(driver) == [1, 0, 0, 0, 0, 0, 1])
        #expect(try driver.stat("/a").numChildren == 0)
        #expect(throws: TreeFailure.refused(.noNode)) { try driver.stat("/a/999") }
        var rowCounts: [Int] = []
        while driver.tree.hasDeferredWork {
            rowCounts.append(driver.tree.active.count)
            try driver.tree.continueDeferredWork()
        }
        #expect(rowCounts == Array(stride(from: 1, to: 1_000, by: 10)))
    }

    @Test("a session that owns a quota's znode ends in steps too")
    func sessionWithQuota() throws {
        let driver = try makeDriver()
        for path in quota("/a") { _ = try driver.create(path, path.hasSuffix("stats") ? .ephemeral : .persistent) }
        let costs = try expire(driver)
        #expect(costs.count > 100 && costs.allSatisfy { $0 <= 1 })
        #expect(try driver.stat("/zookeeper/quota/a").numChildren == 1)
    }

    @Test("a view lists an ended session's ephemerals after another reader has skipped them")
    func viewAfterListing() throws {
        let (driver, path) = (try makeDriver(), Array("/a".utf8))
        _ = try driver.create("/a/z")
        let view = driver.tree.openView(until: Tick(rawValue: 1), byteCountMax: .max)
        try expire(driver)
        let parent = try driver.tree.znode(at: path.span.bytes)
        try driver.tree.forEachChild(of: #require(parent), after: []) { _ in true }
        let page = try driver.tree.children(of: path, ChildRange(), in: view)
        #expect(page.children.count == 512 && page.children.first?.name == Array("0".utf8))
    }

    @Test("a reader keeps no ID that it has seen within a paused multi that fails")
    func rolledBackID() throws {
        let driver = try makeDriver()
        let body = ByteBuilder()
        for path in ["/p", "/p/x"] + (0..<200).map({ "/p/\($0)" }) + ["/a"] {
            MultiHeader(operation: .create, error: .ok).encode(into: body)
            body.append(createRequest: path, data: nil)
        }
        MultiHeader.end.encode(into: body)
        let header = CommandHeader(
            kind: OpCode.multi.rawValue, session: driver.session, attachment: driver.attachment,
            sequence: driver.tree.session(driver.session)?.nextSequence ?? 0)
        // The tree never learns of a view that is closed before the next write.
        let closed = driver.tree.makeView(until: Tick(rawValue: 1), byteCountMax: .max)
        let child = Array("/p/x".utf8)
        var wasSeen = false
        try advance(driver, [(header, body)]) {
            guard driver.tree.isWithinCommand else { return }
            driver.tree.paths.removeAll()
            if (try? driver.tree.znode(at: child, in: closed)) != nil { wasSeen = true }
        }
        _ = try create(driver, [["/q", "/q/x"]])
        #expect(wasSeen)
        #expect(try driver.tree.committedZnode(at: child) == nil)
    }

    @Test("each step of a quota count visits a fixed number of znodes")
    func quotaSteps() throws {
        let driver = try makeDriver()
        #expect(try create(driver, [quota("/a")]).count == 1)
        var stepCount = 0
        while driver.tree.hasDeferredWork {
            stepCount += 1
            try driver.tree.continueDeferredWork()
        }
        #expect(stepCount == 101)
        #expect(try driver.data("/zookeeper/quota/a/zookeeper_stats") == Array("count=1001,bytes=1001".utf8))
    }

    @Test("a recursive delete loads its znodes in steps")
    func removalSteps() throws {
        let (driver, body) = (try makeDriver(), ByteBuilder())
        _ = try create(driver, [["/b"] + (0..<50).map { "/b/\($0)" } + quota("/b")])
        body.append(deleteRequest: "/a", version: -1)
        let header = CommandHeader(
            kind: OpCode.removeRecursive.rawValue, session: driver.session, attachment: driver.attachment,
            sequence: driver.tree.session(driver.session)?.nextSequence ?? 0)
        #expect(try advance(driver, [(header, body)]).count > 100)
        #expect(throws: TreeFailure.refused(.noNode)) { try driver.stat("/a") }
        #expect(driver.tree.isCountingQuota == true, "the delete does not wait for an unrelated count")
    }

    @Test("a large multi does its lookups in steps, and then commits without reading the store")
    func multiSteps() throws {
        let (driver, body) = (try makeDriver(), ByteBuilder())
        for number in 0..<100 {
            MultiHeader(operation: .create, error: .ok).encode(into: body)
            body.append(createRequest: "/a/new\(number)", data: nil)
            MultiHeader(operation: .setData, error: .ok).encode(into: body)
            body.append(setDataRequest: "/a/\(number)", data: nil, version: -1)
        }
        MultiHeader.end.encode(into: body)
        _ = try driver.create("/warm")
        let header = CommandHeader(
            kind: OpCode.multi.rawValue, session: driver.session, attachment: driver.attachment,
            sequence: driver.tree.session(driver.session)?.nextSequence ?? 0)
        var readCounts: [Int] = []
        driver.base.readsBeforeFault = 100
        try advance(driver, [(header, body)]) {
            readCounts.append(100 - (exchange(&driver.base.readsBeforeFault, with: 100) ?? 0))
        }
        #expect(readCounts.count > 100 && readCounts.allSatisfy { $0 <= 4 } && readCounts.last == 0, "\(readCounts)")
        #expect(try driver.stat("/a").numChildren == 1_100)
    }

    @Test("a quota elsewhere costs a write no lookups in the store")
    func unrelatedQuota() throws {
        let driver = try makeDriver()
        for path in ["/b"] + quota("/b") { _ = try driver.create(path) }
        try driver.tree.finishDeferredWork()
        driver.base.writeCheckpoint(driver.tree.freeze())
        try driver.tree.dropFrozen()
        _ = try create(driver, [["/c", "/c/first"]])
        driver.base.readsBeforeFault = 0
        _ = try create(driver, [["/c/second"]])
        #expect(try driver.stat("/c").numChildren == 2)
    }

    @Test("a multi that needs the usage of its own quota waits for a count in steps")
    func precountSteps() throws {
        let driver = try makeDriver()
        let costs = try create(driver, [["/a/new"] + quota("/a") + quota("/b")])
        #expect(costs.count > 100 && costs.allSatisfy { $0 < 40 })
        #expect(driver.tree.hasDeferredWork == false)
        #expect(try driver.data("/zookeeper/quota/a/zookeeper_stats") == Array("count=1002,bytes=1001".utf8))
    }
}
