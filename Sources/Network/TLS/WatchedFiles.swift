package import Logging
internal import NIOPosix
internal import Synchronization
internal import SystemPackage

/// A value that is built from small files, and rebuilt when their contents change.
///
/// If the files are invalid, for example when only one of two has been replaced so far, the previous value stays.
/// Contents are compared rather than timestamps, so any way of replacing a file or a symbolic link works.
///
/// Threads: any.
package final class WatchedFiles<Value: Sendable>: Sendable {
    /// The contents of each file, by path.
    package typealias Contents = [String: [UInt8]]

    private let paths: [String]
    private let make: @Sendable (Contents) throws -> Value
    private let findWarnings: @Sendable (Value) -> [String]
    private let present: Mutex<Value>
    /// The contents at the last check, valid or not; nil if they could not be read.
    private let seen: Mutex<Contents?>
    private let isLooking = Atomic(false)

    /// - Parameter warnings: returns the warnings for the operator about a value that is usable. They are logged after
    ///   each reload.
    package init(
        _ paths: [String], make: @escaping @Sendable (Contents) throws -> Value,
        warnings: @escaping @Sendable (Value) -> [String] = { _ in [] }
    ) throws {
        let contents = try Self.read(paths)
        let value = try make(contents)
        self.paths = paths
        self.make = make
        findWarnings = warnings
        present = Mutex(value)
        seen = Mutex(contents)
    }

    package var value: Value { present.withLock { $0 } }

    package var warnings: [String] { findWarnings(value) }

    /// Checks the files for changes on another thread, because their file system may be slow.
    package func scheduleReload(logger: Logger) {
        guard !isLooking.exchange(true, ordering: .acquiring) else { return }
        NIOThreadPool.singleton.submit { [self] _ in
            look(logger: logger)
            isLooking.store(false, ordering: .releasing)
        }
    }

    func look(logger: Logger) {
        let found = Result { try Self.read(paths) }
        let contents = try? found.get()
        let former = seen.withLock { exchange(&$0, with: contents) }
        guard former != contents else { return }
        do {
            let value = try make(try found.get())
            present.withLock { $0 = value }
            logger.notice("reloaded \(paths.filter { former?[$0] != contents?[$0] }.joined(separator: ", "))")
            for warning in findWarnings(value) { logger.warning("\(warning)") }
        } catch {
            logger.error("reload failed; the previous contents stay in use", metadata: ["reason": "\(error)"])
        }
    }

    private static func read(_ paths: [String]) throws -> Contents {
        var contents = Contents()
        var block = [UInt8](repeating: 0, count: 16_384)
        for path in paths {
            do {
                // Non-blocking, in case the path is a pipe.
                let file = try FileDescriptor.open(FilePath(path), .readOnly, options: [.closeOnExec, .nonBlocking])
                defer { try? file.close() }
                var bytes: [UInt8] = []
                while case let count = try block.withUnsafeMutableBytes({ try file.read(into: $0) }), count > 0 {
                    bytes += block[..<count]
                    guard bytes.count <= 16 << 20 else { throw TLSError("it is larger than 16 MiB") }
                }
                contents[path] = bytes
            } catch {
                throw TLSError("\(path) cannot be read: \(error)")
            }
        }
        return contents
    }
}
