package import PosixIO
internal import Synchronization
package import SystemPackage

/// How often the process of a store died since all pages of its file were last found in order; kept beside the file.
///
/// A page that the disk cannot read, or that LMDB stumbles over, ends the process that touches it through the map, and the
/// next one touches it again. A read that fails, as against that, is an error. So after a few deaths a start reads all
/// pages before it maps them, and a store that is damaged is made anew. This needs no signal handler, which in an embedded
/// process is its host's, and hears of every way to die.
///
/// Most deaths have another cause, and reading takes time. One that came to no checkpoint counts as much as four others,
/// and what comes to eight is too much: two deaths in a row at the start, or eight at any time before the scrub that
/// follows the first one is done.
///
/// Invariant: while a life goes on, the file says what it will count if the process dies now. It is not synced: a machine
/// that stops may take a number away, and none that matters.
package final class StoreDeaths: Sendable {
    private struct State {
        /// What was counted before this life.
        var earlier: Int
        /// What this life counts if it ends now.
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
    /// Records an I/O error. Versions 0.1 and 0.2 read it as `weightMax`.
    private static let weightOfIOError = 100

    /// Reads what is noted in a store's directory. A file that cannot be read notes nothing.
    package init(in directory: FilePath, fileSystem: any FileSystem) {
        path = directory.appending(Self.name)
        self.fileSystem = fileSystem
        let bytes = (try? fileSystem.readFile(path, byteCountMax: Self.byteCountMax)) ?? []
        let digits = String(decoding: bytes.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
        let number = max(Int(digits) ?? 0, 0)
        let hadIOError = (Self.weightOfIOError...Self.weightOfIOError + Self.weightBeforeCheckpoint).contains(number)
        state = Mutex(State(earlier: hadIOError ? Self.weightOfIOError : min(number, Self.weightMax)))
    }

    /// All pages must be read before they are mapped.
    package var areTooMany: Bool { state.withLock { $0.earlier >= Self.weightMax } }

    /// The file is about to be mapped.
    package func lifeBegins() { change { $0.own = Self.weightBeforeCheckpoint } }

    /// A checkpoint is durable: this life got on.
    package func checkpointWasWritten() {
        change { if $0.own > 0 { $0.own = Self.weight } }
    }

    /// All pages were read and found in order: no earlier death was their fault.
    package func pagesAreInOrder() { change { $0.earlier = 0 } }

    /// Something is damaged: the next start must look, however this life ends.
    package func damageWasFound() { change { $0.earlier = max($0.earlier, Self.weightMax) } }

    /// The disk fails writes to this file, so the next start must rebuild it even if all its pages can be read.
    package func recordIOError() { change { $0.earlier = Self.weightOfIOError } }

    /// Whether an I/O error was recorded. The record is cleared, so that a start after a failed rebuild tries the old file again.
    package func takeIOError() -> Bool {
        guard state.withLock({ $0.earlier == Self.weightOfIOError }) else { return false }
        change { $0.earlier = Self.weightMax }
        return true
    }

    /// The file is closed: no death.
    package func lifeEnds() { change { $0.own = 0 } }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { state in
            let before = state.earlier + state.own
            body(&state)
            let sum = state.earlier + state.own
            if sum != before { write(sum) }
        }
    }

    /// A number that cannot be noted is one death less that is known, and no reason not to serve.
    private func write(_ sum: Int) {
        let digits = String(sum)
        let text = String(repeating: "0", count: 3 - digits.utf8.count) + digits + "\n"
        let bytes = Array(text.utf8)
        guard let file = try? fileSystem.open(path, [.write, .ensure]) else { return }
        try? file.write(unsafe bytes.span.bytes, at: 0)
    }
}
