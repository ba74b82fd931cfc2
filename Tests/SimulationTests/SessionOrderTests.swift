import CoreTypes
import Simulation
import Testing
import ZooKeeperWire

@Suite("SessionOrder")
struct SessionOrderTests {
    private func verdict(_ script: HistoryScript) -> Rule? {
        broken { () throws(Violation) in try SessionOrder.check(script.history) }
    }

    /// A history in which session 1 creates and sets a znode, with zxids 1 and 2.
    private var begun: HistoryScript {
        var script = HistoryScript()
        script.create(1, "/a", 7, zxid: 1)
        script.set(1, "/a", 8, zxid: 2, shows: 1)
        return script
    }

    @Test("accepts a correct history in which another session lags")
    func right() {
        var script = begun
        script.get(1, "/a", zxid: 2, shows: HistoryScript.shown(8, version: 1, mzxid: 2))
        script.get(2, "/a", zxid: 1, shows: HistoryScript.shown(7))
        script.get(2, "/a", zxid: 2, shows: HistoryScript.shown(8, version: 1, mzxid: 2))
        script.delete(2, "/a", zxid: 3)
        script.exists(1, "/a", zxid: 3, shows: HistoryScript.absent)
        #expect(verdict(script) == nil)
    }

    @Test("rejects a reply header whose zxid decreases")
    func headerGoesBack() {
        var script = begun
        script.exists(1, "/b", zxid: 1, shows: HistoryScript.absent)
        #expect(verdict(script) == .neverBack)
    }

    @Test("rejects an older znode version even if the header's zxid does not decrease")
    func znodeGoesBack() {
        var script = begun
        script.get(1, "/a", zxid: 2, shows: HistoryScript.shown(7))
        #expect(verdict(script) == .neverBack)
        script = begun
        script.get(2, "/a", zxid: 3, shows: HistoryScript.shown(8, version: 1, mzxid: 2))
        script.exists(2, "/a", zxid: 3, shows: HistoryScript.shown(0))
        #expect(verdict(script) == .neverBack)
    }

    @Test("rejects a read that misses the session's own write")
    func ownWrites() {
        var script = begun
        script.exists(1, "/a", zxid: 2, shows: HistoryScript.absent)
        #expect(verdict(script) == .ownWrites)
        script = begun
        script.get(1, "/a", zxid: 2, shows: HistoryScript.shown(9, version: 1, mzxid: 2))
        #expect(verdict(script) == .ownWrites)
    }

    @Test("another session's delete explains a missing znode only from its zxid on")
    func laterDeletion() {
        var script = begun
        script.exists(1, "/a", zxid: 2, shows: HistoryScript.absent)
        script.delete(2, "/a", zxid: 3)
        #expect(verdict(script) == .ownWrites)
    }

    @Test("a failed multi counts as having written nothing")
    func failedMulti() {
        var script = begun
        let (a, b) = (script.path("/a"), script.path("/b"))
        let multi = script.begin(1, [Action(.delete, a), Action(.check, b)], isMulti: true)
        script.end(multi, zxid: 3, [ActionResult(), ActionResult(.noNode)])
        let creating = script.begin(1, [Action(.create, b), Action(.create, a)], isMulti: true)
        script.end(creating, zxid: 4, [ActionResult(), ActionResult(.nodeExists)])
        script.exists(1, "/a", zxid: 4, shows: HistoryScript.absent)
        #expect(verdict(script) == .ownWrites)
    }

    @Test("rejects replies out of order")
    func answersOutOfOrder() {
        var script = begun
        let path = script.path("/a")
        let first = script.begin(1, [Action(.exists, path)])
        let second = script.begin(1, [Action(.exists, path)])
        let result = HistoryScript.shown(0, version: 1, mzxid: 2)
        script.end(second, zxid: 2, [result])
        script.end(first, zxid: 2, [result])
        #expect(verdict(script) == .answersInOrder)
    }

    @Test("rejects writes out of order when only a replica's report reveals one of them")
    func writesOutOfOrder() {
        var script = begun
        let path = script.path("/a")
        let lost = script.lose(1, [Action(.set, path, content: 9)])
        script.set(1, "/a", 10, zxid: 3, shows: 2)
        #expect(verdict(script) == nil)
        script.executed(lost, zxid: 4)
        #expect(verdict(script) == .executedInOrder)
    }

    @Test("rejects a reply with data newer than its header's zxid")
    func beyondHeader() {
        var script = begun
        script.get(2, "/a", zxid: 1, shows: HistoryScript.shown(8, version: 1, mzxid: 2))
        #expect(verdict(script) == .withinHeader)
    }
}
