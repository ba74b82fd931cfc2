/// A row of the tables `lists` and `operations`: a step of a few requests that one session repeats.
struct Trial {
    typealias Step = (_ number: Int) -> [Request]

    let name: String
    /// The trial's own znode, which exists before the setup runs.
    let path: String
    /// Whether the baseline server can imitate the replies.
    let hasBaseline: Bool
    /// Whether each step opens and closes a session. Then 16 steps run at a time.
    var opensSessions = false
    /// Whether a server supports the requests only with a setting that is off by default.
    var needsSetting = false
    private let prepare: (_ path: String) -> (setup: [Request], step: Step)

    /// - Parameter size: the size of the baseline server's replies, or nil to omit that server.
    init(_ name: String, size: Int? = nil, _ prepare: @escaping (_ path: String) -> (setup: [Request], step: Step)) {
        let letters = name.filter { $0.isLetter || $0.isNumber }
        (self.name, self.prepare, hasBaseline) = (name, prepare, size != nil)
        path = size.map { SizedZnodes.path(letters, size: $0) } ?? "/bench-\(letters)"
    }

    /// Returns a step whose requests are encoded only once.
    static func always(_ requests: Request...) -> Step { { _ in requests } }

    /// Creates the znodes. Returns a function that repeats the step for a duration, and returns the time per step.
    func start(_ crowd: Crowd, at address: ServerAddress, of recipe: ServerRecipe) throws -> (UInt64) throws -> Double {
        let path = recipe.root + path
        let (setup, step) = prepare(path)
        if recipe.checksContent { try crowd.perform([Request(.create, path)] + setup) }
        var number = 0
        func next() -> [Request] {
            defer { number += 1 }
            return step(number)
        }
        return { nanoseconds in
            let (startedAt, first) = (monotonicNanoseconds(), number)
            var continues: Bool { number == first || monotonicNanoseconds() - startedAt < nanoseconds }
            while opensSessions, continues, !Interruption.isPending {
                let visitors = try Crowd(16, at: [address])
                try visitors.each { member in for request in next() { member.send(request) } }
                try visitors.close()
            }
            try crowd.closeIfInterrupted()
            try crowd.pipeline { continues ? next() : nil }
            return Double(monotonicNanoseconds() - startedAt) / Double(number - first)
        }
    }
}
