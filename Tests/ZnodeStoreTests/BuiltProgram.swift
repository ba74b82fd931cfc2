import Foundation
import Testing

/// An executable of the project that is built in the same directory as the tests.
enum BuiltProgram {
    static func path(_ name: String) throws -> String {
        let program = Bundle.main.executableURL?.deletingLastPathComponent() ?? URL(filePath: ".")
        let found = [program, URL(filePath: CommandLine.arguments[0]).deletingLastPathComponent()]
            .map { $0.appending(path: name) }.first { FileManager.default.isExecutableFile(atPath: $0.path) }
        return try #require(found?.path, "\(name) is not built beside the tests: swift build --build-tests")
    }

    /// Runs a program to its end. Returns its status and what it printed.
    static func run(_ path: String, _ arguments: [String]) throws -> (status: Int32, output: String) {
        let process = Process()
        let output = Pipe()
        process.executableURL = URL(filePath: path)
        process.arguments = arguments
        process.standardOutput = output
        process.standardError = output
        try process.run()
        let bytes = output.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return (process.terminationStatus, String(decoding: bytes, as: UTF8.self))
    }
}
