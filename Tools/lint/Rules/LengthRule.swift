/// Limits files to 500 lines and functions to 70.
enum LengthRule {
    static let fileLineCountMax = 500
    static let functionLineCountMax = 70

    static func check(
        _ sources: [SwiftSource], others files: [SourceFile], exceptions: [LengthException]
    ) -> [Finding] {
        var findings: [Finding] = []
        var used: Set<Int> = []
        func checkLength(_ path: String, _ function: String?, line: Int, count: Int, max: Int) {
            let index = exceptions.firstIndex { $0.path == path && $0.function == function }
            let what = function.map { "function \($0)" } ?? "file"
            if let index {
                used.insert(index)
                let granted = exceptions[index].lineCount
                if count <= max || count < granted {
                    let advice = "\(what) has \(count) lines now: lower or remove its entry in LengthException.swift"
                    findings.append(Finding(path: path, line: line, rule: "length-exception", advice: advice))
                }
                if count <= granted { return }
            }
            guard count > max else { return }
            let rule = function == nil ? "file-length" : "function-length"
            let advice = "\(what) has \(count) lines, and the limit is \(max): split it by responsibility"
            findings.append(Finding(path: path, line: line, rule: rule, advice: advice))
        }
        for file in files where file.isSwift || file.isPython || file.isC {
            checkLength(file.path, nil, line: 1, count: file.lineCount, max: fileLineCountMax)
        }
        for source in sources {
            for function in Function.all(in: source) {
                checkLength(
                    source.file.path, function.name, line: function.line, count: function.lineCount,
                    max: functionLineCountMax)
            }
        }
        for file in files where file.isPython {
            for function in Function.all(inPython: file) {
                checkLength(
                    file.path, function.name, line: function.line, count: function.lineCount, max: functionLineCountMax)
            }
        }
        for (index, exception) in exceptions.enumerated() where !used.contains(index) {
            let advice = "no such file or function exists any more: remove its entry in LengthException.swift"
            findings.append(Finding(path: exception.path, line: 1, rule: "length-exception", advice: advice))
        }
        return findings
    }
}

/// A file or function that may temporarily exceed the length limit.
///
/// The list can only shrink: an entry that allows more lines than needed is itself a finding.
struct LengthException {
    var path: String
    /// The function's name, or nil for the whole file.
    var function: String?
    var lineCount: Int

    static let all: [LengthException] = []
}
