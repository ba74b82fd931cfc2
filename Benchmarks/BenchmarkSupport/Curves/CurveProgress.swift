import CoreTypes
import Glibc
import ToolOutput

/// The finished points of a sweep, in a file with the format of a history.
///
/// The file's name is a hash of the points, the options and the builds of the programs, so different sweeps never mix.
struct CurveProgress {
    private let path: String
    private var finished: [String: Findings] = [:]

    init(in directory: String, of experiment: Experiment, points: [Curve.Point]) throws {
        let builds = ([ScratchDirectory.ownProgram] + experiment.recipes.flatMap(Self.files)).map(Self.version)
        let conditions = Array("\(experiment.recipes) \(experiment.options) \(builds) \(points.map(\.subject))".utf8)
        path = "\(directory)/curves-\(String(hash64(conditions.span.bytes), radix: 16)).jsonl"
        guard access(path, F_OK) == 0 else {
            for name in ScratchDirectory.names(in: directory)
            where name.hasPrefix("curves-") && name.hasSuffix(".jsonl") {
                ProgressReporter.step(
                    "not resuming from \(directory)/\(name), which is for other points, options or builds; delete it if it is obsolete"
                )
            }
            return
        }
        guard let text = TextFile.read(path) else { throw BenchmarkError.system("read", path) }
        // A crash or a full disk can leave an incomplete line. Its point is measured again.
        for run in text.split(separator: "\n").compactMap(RunRecord.init(line:)) { finished[run.title] = run.findings }
        if !text.hasSuffix("\n") { try TextFile.write("\n", to: path, isAppended: true) }
    }

    private static func files(of recipe: ServerRecipe) -> [String] {
        if case .aviaryd(let path, _) = recipe.program { return [path] }
        return (recipe.classPath ?? ServerRecipe.jar).split(separator: ":").map(String.init)
    }

    private static func version(ofFile path: String) -> [Int] {
        var status = stat()
        return stat(path, &status) == 0 ? [status.st_size, status.st_mtim.tv_sec, status.st_mtim.tv_nsec] : []
    }

    subscript(point: Curve.Point) -> Findings? { finished[point.subject] }

    mutating func record(_ findings: Findings, of point: Curve.Point) throws {
        try RunRecord(title: point.subject, label: nil, machine: [], findings: findings).append(to: path)
        finished[point.subject] = findings
    }

    func remove() { unlink(path) }
}
