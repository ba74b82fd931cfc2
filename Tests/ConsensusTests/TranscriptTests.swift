import Testing

/// Replays the transcripts in `testdata`. Each step is a command, a line `----`, the expected output and an empty line.
/// Leading lines that start with `#` describe the scenario. Set `REWRITE=1` in the environment to regenerate the files,
/// and review the diff.
@Suite struct TranscriptTests {
    static let names = [
        "alone", "normal-operation", "holes-and-highest-ballot", "zab-figure-1", "learned-value-survives-restart",
        "faulty-is-not-no", "elections", "hand-over", "read-index", "readmission", "catch-up",
        "own-disk-is-optional", "chosen-and-forgotten", "only-holder-is-gone",
        "hand-over-before-serving",
    ]

    @Test("the cluster's output matches the transcript", arguments: names)
    func replay(_ name: String) throws {
        let path = "\(#filePath)".replacingLastComponent(by: "testdata/\(name).txt")
        let text = try #require(readFile(path), "cannot read \(path)")
        let (actual, failures) = Self.run(text)
        if environment("REWRITE") != nil {
            #expect(writeFile(path, actual), "cannot write \(path)")
        } else {
            for failure in failures { Issue.record("\(name).txt: \(failure)") }
        }
        #expect(text.hasPrefix("#"), "a transcript must start with a comment that describes it")
        #expect(!actual.contains("VIOLATION"))
    }

    /// Runs a transcript. Returns its text with the actual output, and a failure for each command whose output differs.
    private static func run(_ text: String) -> (text: String, failures: [String]) {
        var cluster = TranscriptCluster()
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)[...]
        var actual: [String] = []
        var failures: [String] = []
        while let line = lines.popFirst() {
            guard lines.first == "----" else {
                actual.append(line)
                continue
            }
            lines.removeFirst()
            var expected: [String] = []
            while let next = lines.first, !next.isEmpty {
                expected.append(next)
                lines.removeFirst()
            }
            let output = cluster.run(line)
            actual += [line, "----"] + output.split(separator: "\n").map(String.init)
            if output != expected.joined(separator: "\n") {
                failures.append("`\(line)`\nexpected:\n\(expected.joined(separator: "\n"))\nactual:\n\(output)")
            }
        }
        return (actual.joined(separator: "\n"), failures)
    }
}

extension String {
    /// Replaces the last component of this path with `name`.
    fileprivate func replacingLastComponent(by name: String) -> String {
        split(separator: "/", omittingEmptySubsequences: false).dropLast().joined(separator: "/") + "/" + name
    }
}
