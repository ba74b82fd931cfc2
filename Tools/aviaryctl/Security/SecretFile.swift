import ArgumentParser
import Glibc
import PosixIO
import SystemPackage
import ToolOutput
import TypedText

/// A small text file that only its owner may read. An error is printed and converted to an exit code.
struct SecretFile {
    let path: String

    init(_ path: String) { self.path = path }

    /// Returns the contents, or nil if the file does not exist.
    func read() throws -> String? {
        do {
            return try String(typed: InputFile.bytes(of: path))
        } catch Errno.noSuchFileOrDirectory {
            return nil
        } catch {
            throw failure("the file cannot be read: \(error)")
        }
    }

    /// The lines that are not blank, without their line ends; nil if the file does not exist.
    func lines() throws -> [String]? {
        try read()?.split { ["\n", "\r\n", "\r"].contains($0) }.filter { !$0.allSatisfy(\.isWhitespace) }
            .map(String.init)
    }

    /// Blanks count as part of a secret, because existing ACLs may depend on that.
    func warnOfBlanks(around line: String) {
        guard line.first?.isWhitespace == true || line.last?.isWhitespace == true else { return }
        printError("aviaryctl: warning: \(path): the blanks at the start or end of the line count as part of the login")
    }

    /// Replaces the file atomically, so that a server never reads a partial file. Preserves its owner and mode.
    func write(_ text: String) throws {
        let (files, bytes) = (RealFileSystem(), Array(text.utf8))
        let resolved = realpath(path, nil)
        defer { free(resolved) }
        let file = FilePath(resolved.map { String(cString: $0) } ?? (path.contains("/") ? path : "./" + path))
        var former = stat()
        let wasThere = stat(path, &former) == 0
        do throws(FileError) {
            try files.createDirectories(file.removingLastComponent())
            try files.replaceFile(file, with: bytes.span.bytes)
        } catch {
            throw failure("\(error)")
        }
        if wasThere, chown(path, former.st_uid, former.st_gid) != 0 || chmod(path, former.st_mode & 0o777) != 0 {
            printError("aviaryctl: cannot preserve the owner and mode of \(path); check that the server can read it")
        }
    }

    func failure(_ reason: String, status: Int32 = 73) -> ExitCode {
        ExitCode(status).printing("\(path): \(reason)")
    }
}
