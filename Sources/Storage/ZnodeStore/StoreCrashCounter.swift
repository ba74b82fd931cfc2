internal import CoreTypes
package import PosixIO
internal import Synchronization
package import SystemPackage

/// Counts the process crashes since the store's pages were last verified. The count is in a file next to the store.
///
/// If the disk cannot reread a verified page that the kernel has evicted, access through the memory map kills the process.
/// So after a few crashes, startup verifies all pages, and rebuilds a corrupt store. This covers every kind
/// of crash and needs no signal handler, which an embedded store must leave to its host.
///
/// Most crashes have other causes, and reading all pages is slow. A crash before the run's first checkpoint therefore
/// counts 4, any other crash counts 1, and the check runs once the count reaches 8. That takes two consecutive crashes
/// during startup, or eight later ones. A crash also triggers a background scrub, which resets the count if it
/// completes.
///
/// Invariant: while the process runs, the file holds the count that applies if the process crashes now. The file is not
/// synced, because a count lost in a machine crash does not matter.
package final class StoreCrashCounter: Sendable {
    private struct State {
        /// The weighted count of crashes in earlier runs of the process.
        var earlier: Int
        /// The amount that this run adds to the crash count if it crashes now: 4 before its first checkpoint, 1 after
        /// it, and 0 while the store is closed.
        var own = 0
    }

    private let path: FilePath
    private let fileSystem: any FileSystem
    private let state: Mutex<State>

    private static let name = "deaths"
    private static let byteCountMax = 64
    private static let weightBeforeCheckpoint = 4
    private static let weight = 1
    private static let weightMax = 8
    /// A special count that requires a rebuild, and stands for no crashes.
    private static let weightOfRebuild = 100

    /// Reads the count from a store's directory. An unreadable file counts as 0.
    package init(in directory: FilePath, fileSystem: any FileSystem) {
        path = directory.appending(Self.name)
        self.fileSystem = fileSystem
        let bytes = (try? fileSystem.readFile(path, byteCountMax: Self.byteCountMax)) ?? []
        let digits = String(decoding: bytes.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
        let number = max(Int(digits) ?? 0, 0)
        let needsRebuild = (Self.weightOfRebuild...Self.weightOfRebuild + Self.weightBeforeCheckpoint).contains(number)
        state = Mutex(State(earlier: needsRebuild ? Self.weightOfRebuild : min(number, Self.weightMax)))
    }

    /// Whether all pages must be checked before they are mapped.
    package var needsFullPageCheck: Bool { state.withLock { $0.earlier >= Self.weightMax } }

    /// Call this just before mapping the store. From then on, a crash counts as a crash during startup, which has
    /// the higher weight.
    package func runBegins() { change { $0.own = Self.weightBeforeCheckpoint } }

    /// Call this after a durable checkpoint. It shows that this run got past startup, so a later crash has the lower
    /// weight.
    package func checkpointWasWritten() {
        change { if $0.own > 0 { $0.own = Self.weight } }
    }

    /// Call this after all pages of the store were verified. Resets the crash count, because corrupt pages cannot have
    /// caused the earlier crashes.
    package func pagesWereVerified() { change { $0.earlier = 0 } }

    /// Like `pagesWereVerified`, but keeps a required rebuild, whose corruption may be newer than the scrub's check.
    package func scrubPassed() { change { if $0.earlier != Self.weightOfRebuild { $0.earlier = 0 } } }

    /// Call this when corruption is found. The next start then checks all pages, however this run ends.
    package func corruptionWasFound() { change { $0.earlier = max($0.earlier, Self.weightMax) } }

    /// Call this when a row is corrupt, or checkpoints repeatedly fail with an I/O error. The next start then rebuilds
    /// the store, even if all its pages can be read.
    package func requireRebuild() { change { $0.earlier = Self.weightOfRebuild } }

    package var isRebuildRequired: Bool { state.withLock { $0.earlier == Self.weightOfRebuild } }

    /// Call this before a start rebuilds the store. If the rebuild then fails, the following start checks and uses the old
    /// store instead of rebuilding again.
    package func rebuildBegins() { change { $0.earlier = min($0.earlier, Self.weightMax) } }

    /// Call this when the store is closed cleanly, so that this run does not count as a crash.
    package func runEnds() { change { $0.own = 0 } }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { state in
            let before = state.earlier + state.own
            body(&state)
            let sum = state.earlier + state.own
            if sum != before { write(sum) }
        }
    }

    /// Ignores errors: a failed write only loses one count, which is no reason to stop serving.
    private func write(_ sum: Int) {
        let bytes = Array("\(sum.digits(3))\n".utf8)
        guard let file = try? fileSystem.open(path, [.write, .ensure]) else { return }
        try? file.write(unsafe bytes.span.bytes, at: 0)
    }
}
