import Glibc
import ToolOutput

extension Experiment {
    /// Loads, serves and restarts a tree of each size, and compares the restarts with those of the smallest tree.
    package func hugeTree(_ recipe: ServerRecipe, sizes: [Int]) throws -> Findings {
        var findings = Findings()
        let recipe = recipe.setting("autopurge.snapRetainCount", to: 1)
        let (sizes, name) = (sizes.sorted(), recipe.name)
        for size in sizes {
            findings.add(try LoadedTree.measure(recipe, znodeCount: size, of: self) { try $0.loadAndRestart() })
        }
        for size in sizes.dropFirst(sizes.count > 1 ? 1 : 0) {
            let subject = "\(size) znodes"
            findings.evaluate(
                "\(subject), \(name): peak anonymous memory in GiB",
                of: findings.rounds(subject, name, "peak anonymous memory"), in: 0x1p30, .atMost(1))
            findings.evaluate(
                "\(subject), \(name): inserts in the last tenth / first tenth",
                of: findings.rounds(subject, name, "inserts, last tenth"),
                to: findings.rounds(subject, name, "inserts, first tenth"), .atLeast(0.8))
            guard size > sizes[0] else { continue }
            findings.evaluate(
                "\(subject), \(name): first read / \(sizes[0]) znodes",
                of: findings.rounds(subject, name, "first read"),
                to: findings.rounds("\(sizes[0]) znodes", name, "first read"), .atMost(2))
        }
        return findings
    }
}

extension LoadedTree {
    fileprivate func loadAndRestart() throws {
        let (memory, disk) = (Peak(), Peak())
        func watched<Value>(_ body: () throws -> Value) throws -> Value {
            let (processes, directory) = (server.processes, server.directory)
            return try memory.watch({ ProcessUsage.anonymousByteCount(of: processes) }) {
                try disk.watch({ ScratchDirectory.byteCount(directory) }, during: body)
            }
        }
        let rates = try watched { try fill() }
        ProgressReporter.step("inserts in each tenth: \(rates.map { Format.rate($0) }.joined(separator: ", "))")
        add("", "inserts, first tenth", .perSecond, rates.first ?? 0)
        add("", "inserts, last tenth", .perSecond, rates.last ?? 0)
        let workload = Workload(.mixed, 16, 8)
        let served = try watched { try server.run(try plan(workload, on: keys)) }
        add("\(workload)", client: served)
        for round in 0..<options.roundCount {
            var sets = try plan(Workload(.set, 16, 8), on: keys, round: round + 1)
            sets.toleratesDisconnection = true
            sets.durationNanoseconds = 0
            try watched {
                let load = try LoadRun(sets)
                usleep(UInt32(clamping: options.roundNanoseconds / 1000))
                let survival = Result { try server.checkRunning(during: "the load") }
                server.kill()
                _ = try load.finish()
                try survival.get()
            }
            let startedAt = monotonicNanoseconds()
            try server.launch()
            let firstRead = try watched { () -> Double in
                try RecoveryMeasurement.readOnce(keys.path(keys.keyCount / 2), from: server)
                return Double(monotonicNanoseconds() - startedAt)
            }
            ProgressReporter.step("\(subject()): first read \(Format.time(firstRead)) after kill -9")
            add("", "first read", .nanoseconds, firstRead)
        }
        add("", "peak anonymous memory", .bytes, Double(memory.value))
        add("", "peak disk", .bytes, Double(disk.value))
    }
}
