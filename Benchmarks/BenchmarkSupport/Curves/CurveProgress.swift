import Glibc

/// The finished points of a sweep, in a file with the format of a history.
///
/// A point counts only for a run with the same options and the same build of each aviaryd.
struct CurveProgress {
    private let path: String
    private let conditions: String
    private var finished: [String: Findings] = [:]

    init(path: String, of experiment: Experiment) throws {
        self.path = path
        conditions = "\(experiment.recipes) \(experiment.options) \(experiment.recipes.compactMap(Self.build))"
        try RunRecord.prepare(path)
        for run in try RunRecord.read(path) where run.label == conditions { finished[run.title] = run.findings }
    }

    private static func build(of recipe: ServerRecipe) -> String? {
        var status = stat()
        guard case .aviaryd(let path, _) = recipe.program, stat(path, &status) == 0 else { return nil }
        return "\(status.st_size) \(status.st_mtim.tv_sec) \(status.st_mtim.tv_nsec)"
    }

    subscript(point: Curve.Point) -> Findings? { finished[point.subject] }

    mutating func record(_ findings: Findings, of point: Curve.Point) throws {
        try RunRecord(title: point.subject, label: conditions, machine: [], findings: findings).append(to: path)
        finished[point.subject] = findings
    }

    func remove() { unlink(path) }
}
