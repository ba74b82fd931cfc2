/// A self-contained HTML report. For each title, it shows the latest run recorded in its directory.
package struct ReportPage {
    /// Explanations of the terms in the tables.
    static let terms = [
        "The workload set/16x8 keeps 8 sets in flight on each of 16 connections. “Mixed” is nine gets for each set.",
        "“Rate” is throughput, and “old values” is the share of stale reads. “Hot keys” marks a tree that fits in every cache.",
        "Columns that end in “each” are costs per write, or per read for a read-only workload, summed over the "
            + "server’s processes. “Written each” is capped at the bytes that reached the device.",
        "The baseline “floor” is a minimal program without a tree. It receives a request, syncs a write to a log, and "
            + "replies. For a cluster, it also waits for one other server’s sync. It is a reference, not a limit.",
    ]

    private static let title = "<title>Aviary benchmarks</title>"

    package let path: String
    private let runsPath: String

    package init(directory: String) throws {
        path = "\(directory)/index.html"
        runsPath = "\(directory)/runs.jsonl"
        if let page = TextFile.read(path), !page.isEmpty, !page.contains(Self.title) {
            throw BenchmarkError("\(path) exists and is not a report of this tool")
        }
        try ScratchDirectory.make(directory)
        try RunRecord.prepare(runsPath)
    }

    /// Records a run and regenerates the page.
    package func add(_ run: RunRecord) throws {
        try run.append(to: runsPath)
        let all = try RunRecord.read(runsPath)
        let newest = all.map(\.title).distinct.compactMap { title in all.last { $0.title == title } }
        try TextFile.write(Self.html(newest), to: path, mode: 0o666)
    }

    private static func html(_ runs: [RunRecord]) -> String {
        // The palette is small, so assign colors to the most frequently charted servers first.
        let drawn =
            runs.flatMap(\.findings.charts).flatMap(\.lines).map(\.name)
            + runs.flatMap(\.findings.figures).map(\.server).distinct
        let servers = drawn.distinct.map { name in (name, drawn.count { $0 == name }) }.sorted { $0.1 > $1.1 }.map(\.0)
        let machine = runs.first?.machine ?? []
        let links = runs.enumerated().map { "<a href='#run\($0)'>\($1.title.escaped)</a>" }
        let sections = runs.enumerated().map { "<section id='run\($0)'>\(section($1, servers, machine))</section>" }
        return """
            <!doctype html>
            <html lang='en'><head><meta charset='utf-8'><meta name='viewport' content='width=device-width, initial-scale=1'>
            \(title)<style>\(style)</style></head><body>
            <h1>Aviary benchmarks</h1>
            \(warnings(runs))
            \(aside(machine))
            <h2>Summary</h2>
            \(runs.map { summary($0, servers) }.joined(separator: "\n"))
            \(runs.contains { $0.findings.conclusions == nil } ? legend : "")
            <nav>\(links.count > 1 ? links.joined() : "")</nav>
            \(sections.joined(separator: "\n"))
            </body></html>

            """
    }

    private static var legend: String {
        """
        <p class='aside'>Bars show throughput. Each ratio is the first server’s throughput divided by that row’s.
        Bars, ratios and tables show the median of all rounds.</p>
        <ul class='aside'>\(terms.map { "<li>\($0.escaped)</li>" }.joined())</ul>
        """
    }

    private static func warnings(_ runs: [RunRecord]) -> String {
        runs.flatMap { $0.findings.warnings ?? [] }.distinct.map { warning in
            let titles = runs.filter { $0.findings.warnings?.contains(warning) == true }.map(\.title).joined(
                separator: ", ")
            return
                "<p class='warning' role='alert'><strong>Warning</strong> (\(titles.escaped)): \(warning.escaped)</p>"
        }.joined()
    }

    private static func summary(_ run: RunRecord, _ servers: [String]) -> String {
        if let conclusions = run.findings.conclusions, let headline = conclusions.first {
            let reasons = conclusions.dropFirst().map { "<li>\($0.replacing(/\bus\b/, with: "µs").escaped)</li>" }
            return "<p><strong>\(headline.escaped)</strong> (\(run.title.escaped))</p><ul>\(reasons.joined())</ul>"
        }
        let (throughput, goals) = (ThroughputSummary(run.findings), run.findings.goals)
        var sentences = throughput.sentences
        if !goals.isEmpty { sentences.append("Goals met: \(goals.count(where: \.holds)) of \(goals.count).") }
        if sentences.isEmpty { sentences = ["No throughput comparison or goal; see the tables below."] }
        return """
            <p><strong>\(run.title.escaped):</strong> \(sentences.joined(separator: " ").escaped)</p>
            <div class='charts'>\(throughput.html(servers: servers))</div>
            """
    }

    private static func section(_ run: RunRecord, _ servers: [String], _ machine: [String]) -> String {
        let findings = run.findings
        let origin = [[run.label, run.time].compactMap { $0 }.joined(separator: ", ")]
        let words = run.arguments.map { $0.contains(where: { " <>()".contains($0) }) ? "'\($0)'" : $0 }
        let notes = findings.notes.map { "<li>\($0.escaped)</li>" }
        return """
            <h2>\(run.title.escaped)</h2>
            \(aside(origin + (run.machine == machine ? [] : run.machine)))
            <p class='aside'><code>aviary-bench \(words.joined(separator: " ").escaped)</code></p>
            \(findings.goals.isEmpty ? "" : html(Goal.table(findings.goals)))
            <ul class='aside'>\(notes.joined())</ul>
            <div class='charts'>\(findings.charts.map { ChartDrawing($0, servers: servers).html }.joined())</div>
            \(findings.tables.map(html).joined())
            """
    }

    private static func aside(_ lines: [String]) -> String {
        "<p class='aside'>\(lines.map(\.escaped).joined(separator: "<br>"))</p>"
    }

    private static func html(_ table: TextTable) -> String {
        func row(_ cells: [String], _ tag: String) -> String {
            let marked = cells.enumerated().map { column, cell in
                let kind =
                    column < table.leftCount ? " class='name'" : cell.hasPrefix("MISSED") ? " class='missed'" : ""
                return "<\(tag)\(kind)>\((cell.hasSuffix(" us") ? cell.dropLast(2) + "µs" : cell).escaped)</\(tag)>"
            }
            return "<tr\(cells.first == "" ? "" : " class='first'")>\(marked.joined())</tr>\n"
        }
        return
            "<div class='table'><table>\(row(table.header, "th"))\(table.rows.map { row($0, "td") }.joined())</table></div>"
    }

    private static let style = """
        :root { color-scheme: light dark }
        body { font: 15px/1.5 system-ui, sans-serif; max-width: 1120px; margin: 2em auto; padding: 0 1em }
        h2 { margin: 2em 0 .4em; border-bottom: 2px solid #8886 }
        nav, .legend { display: flex; flex-wrap: wrap; gap: .2em 1.4em }
        .legend { justify-content: center; font-size: 13px }
        .aside { opacity: .75; font-size: 13px; margin: .3em 0; overflow-wrap: anywhere }
        .charts { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(420px, 100%), 1fr)); gap: 0 2em }
        figure { margin: 1em 0; break-inside: avoid }
        figcaption { font-weight: 600 }
        text { font-size: 12px; fill: currentColor }
        polyline { fill: none; stroke-linejoin: round }
        circle { fill: Canvas; stroke-dasharray: none }
        .grid { stroke: #8884 }
        .table { overflow-x: auto; margin: 1.2em 0 }
        table { border-collapse: collapse; font-size: 13px; font-variant-numeric: tabular-nums }
        th, td { padding: .2em .7em; text-align: right; white-space: nowrap }
        th { background: #8882 }
        .first { border-top: 1px solid #8884 }
        .name { text-align: left; white-space: normal; min-width: 8em }
        .warning { padding: .6em 1em; border-left: 5px solid #d55e00; background: #d55e0022 }
        .bars { display: grid; grid-template-columns: 8.5em 1fr 5em 4em; gap: .2em .5em; align-items: center; font-size: 13px }
        .bars span { overflow-wrap: anywhere }
        .bars span:nth-child(4n + 3), .bars span:nth-child(4n) { text-align: right }
        .bars i { display: block; height: 1.1em; min-width: 1px; print-color-adjust: exact }
        .missed { color: #d55e00; font-weight: 600 }
        """
}

extension String {
    /// The string escaped for use in HTML text or attributes.
    var escaped: String {
        unicodeScalars.map { "&<>'\"".unicodeScalars.contains($0) ? "&#\($0.value);" : String($0) }.joined()
    }
}
