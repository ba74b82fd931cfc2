import Foundation

/// The input of the rules: the text files of a checkout and the names at its top level.
struct Repository {
    var files: [SourceFile]
    /// The folders and files at the top level, including hidden ones and excluding ignored ones.
    var topLevel: [String]

    /// Whether the name is a build product, a virtual environment or a data directory.
    ///
    /// The list matches `.gitignore`. A name that begins with `.build` is a scratch folder of the package manager.
    static func isIgnored(_ name: String) -> Bool {
        name.hasPrefix(".build") || ignored.contains(name) || name.hasSuffix(".profraw")
    }

    private static let ignored: Set<String> = [
        ".git", ".swiftpm", ".venv", ".aviary", ".aviary-bench", "__pycache__", ".pytest_cache", "Package.resolved",
    ]

    init(files: [SourceFile], topLevel: [String]) {
        self.files = files
        self.topLevel = topLevel
    }

    /// Reads every text file below `root`. A file with a zero byte near its start is not text.
    init(readingFrom root: String) throws {
        let manager = FileManager.default
        files = []
        topLevel = try manager.contentsOfDirectory(atPath: root).filter { !Repository.isIgnored($0) }.sorted()
        var folders: [String] = [""]
        while let folder = folders.popLast() {
            for name in try manager.contentsOfDirectory(atPath: "\(root)/\(folder)") where !Repository.isIgnored(name) {
                let path = folder.isEmpty ? name : "\(folder)/\(name)"
                var isFolder: ObjCBool = false
                guard manager.fileExists(atPath: "\(root)/\(path)", isDirectory: &isFolder) else { continue }
                if isFolder.boolValue {
                    folders.append(path)
                } else if let contents = manager.contents(atPath: "\(root)/\(path)") {
                    guard !contents.prefix(1_024).contains(0) else { continue }
                    files.append(SourceFile(path: path, bytes: [UInt8](contents)))
                }
            }
        }
        files.sort { $0.path < $1.path }
    }
}

/// One violation of a lint rule, and how to fix it.
struct Finding: Hashable, Comparable, CustomStringConvertible {
    var path: String
    /// One-based. It is 1 for a finding about a whole file or folder.
    var line: Int
    /// The rule's short name.
    var rule: String
    /// An instruction for fixing the violation.
    var advice: String

    var description: String { "\(path):\(line): \(rule): \(advice)" }

    static func < (left: Finding, right: Finding) -> Bool {
        (left.path, left.line, left.rule, left.advice) < (right.path, right.line, right.rule, right.advice)
    }
}
