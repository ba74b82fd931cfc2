import ArgumentParser
import AviaryClient
import ToolOutput

/// Lists a subtree of any size, depth first. The timeout applies to each request.
struct TreeListing {
    let client: ZooKeeperClient
    let server: ServerOptions

    /// Skips the znodes that vanish meanwhile. Those that may not be read are reported, and cause exit code 1 at the end.
    func print(_ root: String) async throws {
        var lines = LineBuffer()
        defer { lines.flush() }
        var isComplete = true
        var pending = [root]
        while lines.isOpen, let path = pending.popLast() {
            do {
                pending += try await children(of: path).sorted(by: >).map { (path == "/" ? "/" : path + "/") + $0 }
            } catch let error as AviaryError where error.code == .noNode && path != root {
                continue
            } catch let error as AviaryError where error.code == .notAuthorized {
                printError("aviaryctl: \(shown(path.utf8)): not authorized to list the children; use --login or --tls")
                isComplete = false
            }
            _ = lines.add(shown(path.utf8))
        }
        if !isComplete { throw ExitCode(1) }
    }

    private func children(of path: String) async throws -> [String] {
        var names: [String] = []
        var pages = client.childPages(of: path).makeAsyncIterator()
        while let page = try await server.timed({ try await pages.next() }) { names += page }
        return names
    }
}
