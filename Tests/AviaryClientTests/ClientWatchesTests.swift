import Testing

@testable import AviaryClient

@Suite("The client's watches")
struct ClientWatchesTests {
    @Test("paths that differ only in their Unicode normalization have separate watches")
    func equivalentPaths() {
        let (composed, decomposed) = ("/caf\u{E9}", "/cafe\u{301}")
        let stream = WatchStream(ZnodeEvents(owner: 0), firesOnce: false)
        var watches = ClientWatches(chroot: Chroot())
        watches.add(1, composed, .subtree, stream)
        watches.add(2, decomposed, .node, stream)
        #expect(watches.isRecursive(composed) && !watches.isRecursive(decomposed))
        #expect(watches.connectionChanged().count == 2)
        #expect(watches.remove(2).map { Array($0.utf8) } == Array(decomposed.utf8))
        #expect(watches.isRecursive(composed))
    }
}
