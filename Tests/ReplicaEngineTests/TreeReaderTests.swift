import CoreTypes
import PosixIO
import Synchronization
import TestDoubles
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

@Suite("The readers of a shared tree", .timeLimit(.minutes(5)))
struct TreeReaderTests {
    private final class Flag: Sendable {
        let isSet = Atomic(false)
    }

    private let shared: SharedTree

    init() throws { shared = SharedTree(try ZnodeTree.open(ModelZnodeBase())) }

    @Test("a thread beyond the last reader waits for one")
    func limit() {
        let readers = (0..<SharedTree.readerCountMax).map { _ in shared.takeReader() }
        #expect(Set(readers.map(ObjectIdentifier.init)).count == SharedTree.readerCountMax)
        let freed = Flag()
        let thread = DedicatedThread(name: "reader") { [shared] in
            let reader = shared.takeReader()
            #expect(reader === readers[7])
            let wasFreed = freed.isSet.load(ordering: .acquiring)
            #expect(wasFreed)
        }
        for _ in 0..<100 { DedicatedThread.yield() }
        freed.isSet.store(true, ordering: .releasing)
        readers[7].putBack()
        thread.join()
    }

    @Test("a reader does not overtake a writer that waits for another reader")
    func writerFirst() {
        let readers = (0..<3).map { _ in shared.takeReader() }
        let written = Flag()
        var threads: [DedicatedThread] = []
        readers[1].share { _ in
            threads.append(
                DedicatedThread(name: "writer") { [shared] in
                    shared.withLock { _ in written.isSet.store(true, ordering: .releasing) }
                })
            while readers[0].gate.withLockIfAvailable({ _ in }) != nil { DedicatedThread.yield() }
            threads.append(
                DedicatedThread(name: "reader") {
                    var wasWritten = false
                    readers[2].share { _ in wasWritten = written.isSet.load(ordering: .acquiring) }
                    #expect(wasWritten)
                })
            // A reader that does not wait has this long to overtake.
            _ = WakeSignal().wait(nanoseconds: 50_000_000)
        }
        for thread in threads { thread.join() }
    }

    @Test("only a reader that has been idle for a whole period loses its caches")
    func trim() {
        let busy = shared.takeReader()
        let idle = shared.takeReader()
        let caches = [busy.caches, idle.caches]
        idle.putBack()
        for time in [0, SharedTree.trimMilliseconds - 1] { shared.tick(now: Tick(rawValue: time)) }
        #expect(idle.caches === caches[1])
        shared.tick(now: Tick(rawValue: SharedTree.trimMilliseconds))
        #expect(busy.caches === caches[0] && idle.caches !== caches[1])
    }

    @Test("a read whose view has expired runs again, and leaves no view open")
    func retry() throws {
        let path = Array("/zookeeper/config".utf8)
        var runCount = 0
        var znode: ViewedZnode?
        try shared.readLatest(path.span.bytes, identities: RawSpan(), needsView: true, ViewLimits()) {
            cursor throws(TreeFailure) in
            runCount += 1
            if runCount == 1 { shared.withLock { $0.views.expire(at: Tick(rawValue: .max), .memory) } }
            znode = try cursor.znode(at: path.span.bytes, wantsData: false)
        }
        #expect(runCount == 2 && znode != nil)
        #expect(shared.withLock { $0.views.openCount } == 0)
    }
}
