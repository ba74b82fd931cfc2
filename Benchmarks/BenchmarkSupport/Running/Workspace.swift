import Glibc
import Synchronization
import ToolOutput

/// The znode that holds a run's data on a running server. Destroying the value deletes it.
///
/// Its name is random, so it belongs to this run even if the reply to its create is lost, and concurrent runs do not meet.
package final class Workspace {
    private static let failedCleanup = Atomic(false)

    /// Whether any workspace of this process could not be deleted.
    package static var hasFailedCleanup: Bool { failedCleanup.load(ordering: .relaxed) }

    private let root: String
    private let isOwn: (String) -> Bool
    private let addresses: [ServerAddress]
    /// The ancestors that this run has created, top first.
    private var ownAncestors: [String] = []
    private var mayExist = false

    /// Returns a new path for a workspace.
    ///
    /// - Parameter parent: the components of its parent's path.
    package static func path(in parent: [Substring]) -> String {
        var generator = SystemRandomNumberGenerator()
        let suffix = String(generator.next() >> 16 | 1 << 47, radix: 16)
        return parent.map { "/\($0)" }.joined() + "/aviary-bench-\(suffix)"
    }

    /// Creates `root` and its missing ancestors.
    ///
    /// - Parameter isOwn: whether the run may have created a znode with that name. Other znodes are kept.
    init(_ root: String, at addresses: [ServerAddress], isOwn: @escaping (String) -> Bool) throws {
        self.root = root
        self.isOwn = isOwn
        self.addresses = addresses
        Interruption.postpone()
        let client = try SimpleClient(addresses[0])
        defer { try? client.close() }
        var path = ""
        for name in root.split(separator: "/").dropLast() {
            path += "/\(name)"
            let found = try client.request(.exists, path: path).0
            if found == ErrorNumber.authenticationRequired { throw Self.refusal(root, found) }
            guard found == ErrorNumber.noNode else { continue }
            let code = try client.request(.create, path: path).0
            guard code == 0 || code == ErrorNumber.nodeExists else { throw Self.refusal(path, code) }
            if code == 0 { ownAncestors.append(path) }
        }
        mayExist = true
        let code = try client.request(.create, path: root).0
        mayExist = code == 0
        guard code == 0 else { throw Self.refusal(root, code) }
        ProgressReporter.step("working under \(root), which is deleted afterwards")
    }

    deinit {
        guard mayExist || !ownAncestors.isEmpty else { return }
        do {
            try remove()
        } catch {
            Self.failedCleanup.store(true, ordering: .relaxed)
            printError("warning: cannot delete \(root): \(error); inspect it, and remove it with aviaryctl rm -r")
        }
    }

    private static func refusal(_ path: String, _ code: Int32) -> BenchmarkError {
        BenchmarkError("cannot create \(path): \(ErrorNumber.explained(code))")
    }

    /// Tries the servers in turn, for one timeout after the first failure, which covers an election.
    private func remove() throws {
        ProgressReporter.step("deleting \(root)" + (Interruption.isPending ? "; interrupt again to leave it" : ""))
        var end = UInt64.max
        for attempt in 0... {
            let address = addresses[attempt % addresses.count]
            do {
                let removal = try TreeRemoval(at: address, isOwn: isOwn)
                if mayExist { try removal.deleteTree(root) }
                for path in ownAncestors.reversed() { try removal.deleteIfUnused(path) }
                return
            } catch let error as BenchmarkError {
                end = min(end, monotonicNanoseconds() + address.timeoutSeconds * 1_000_000_000)
                if attempt + 1 >= addresses.count, monotonicNanoseconds() > end { throw error }
                usleep(200_000)
            }
        }
    }
}
