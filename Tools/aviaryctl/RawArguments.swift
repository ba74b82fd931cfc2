import ArgumentParser
import Glibc
import ToolOutput

/// The arguments that are not UTF-8. `CommandLine.arguments` has U+FFFD in place of their other bytes.
enum RawArguments {
    private static let invalid: [(index: Int, bytes: [UInt8])] = CommandLine.arguments.indices.dropFirst().compactMap {
        guard let start = CommandLine.unsafeArgv[$0], String(validatingCString: start) == nil else { return nil }
        return ($0, Array(UnsafeRawBufferPointer(start: start, count: strlen(start))))
    }

    /// The bytes that were typed for a parsed argument.
    static func bytes(of argument: String) -> [UInt8] {
        invalid.first { CommandLine.arguments[$0.index] == argument }?.bytes ?? Array(argument.utf8)
    }

    /// Exits unless every argument is UTF-8, except for a znode's data.
    static func requireText() {
        guard !invalid.isEmpty else { return }
        let command = try? AviaryControl.parseAsRoot()
        let data = ((command as? SetCommand)?.data ?? (command as? CreateCommand)?.data)?.data
        for (index, _) in invalid {
            let text = CommandLine.arguments[index]
            if text == data, CommandLine.arguments.count(where: { $0 == text }) == 1 { continue }
            printError("aviaryctl: argument \(index) is not UTF-8; convert it with iconv")
            AviaryControl.exit(withError: ExitCode.validationFailure)
        }
    }
}
