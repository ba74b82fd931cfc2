/// Renders a chart as SVG, with a title and a legend.
struct ChartDrawing {
    /// The Okabe-Ito palette, which is safe for color-blind readers.
    private static let colors = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#888888"]
    private static let dashes = ["none", "7 4", "2 3"]
    // The edges of the grid.
    private let left = 70.0
    private let right = 490.0
    private let top = 28.0
    private let bottom = 250.0

    private let chart: Chart
    private let servers: [String]
    private let horizontal: AxisScale
    private let vertical: AxisScale

    /// - Parameter servers: every server on the page, so that each has the same color in all charts.
    init(_ chart: Chart, servers: [String]) {
        self.chart = chart
        self.servers = servers
        horizontal = AxisScale(chart.x, values: chart.lines.flatMap(\.x) + chart.marks.map(\.x))
        vertical = AxisScale(chart.y, values: chart.lines.flatMap(\.y))
    }

    var html: String {
        let keys = chart.lines.map { ($0.name, stroke(ofServer: $0.name)) } + markNames.map { ($0, stroke(ofMark: $0)) }
        let legend = keys.map {
            "<span><svg width='22' height='8'><path d='M0 4H22' \($1)/></svg> \($0.escaped)</span>"
        }
        let marks = chart.marks.map { "<path d='M\(x($0.x)) \(top)V\(bottom)' \(stroke(ofMark: $0.name))/>" }
        return """
            <figure><figcaption>\(chart.title.escaped)</figcaption>
            <svg viewBox='0 0 520 295' role='img' aria-label='\(chart.title.escaped)'>
            \((axes + marks + chart.lines.map(draw)).joined(separator: "\n"))
            </svg><div class='legend'>\(legend.joined())</div></figure>
            """
    }

    private func x(_ value: Double) -> String { Format.decimal(left + horizontal.place(value) * (right - left), 1) }
    private func y(_ value: Double) -> String { Format.decimal(bottom - vertical.place(value) * (bottom - top), 1) }

    private var markNames: [String] { chart.marks.map(\.name).distinct }

    static func color(of server: String, among servers: [String]) -> String {
        colors[(servers.firstIndex(of: server) ?? 0) % colors.count]
    }

    private func stroke(ofServer name: String) -> String {
        let lap = (servers.firstIndex(of: name) ?? 0) / Self.colors.count
        let color = Self.color(of: name, among: servers)
        return "stroke='\(color)' stroke-width='2' stroke-dasharray='\(Self.dashes[lap % Self.dashes.count])'"
    }

    private func stroke(ofMark name: String) -> String {
        let isMinor = chart.marks.contains { $0.name == name && $0.isMinor }
        return isMinor ? "stroke='#888a' stroke-dasharray='2 3'" : "stroke='currentColor' stroke-width='1.5'"
    }

    private var axes: [String] {
        var parts = [
            "<text x='\((left + right) / 2)' y='288' text-anchor='middle'>\(chart.x.title.escaped)</text>",
            "<text x='\(left)' y='18'>\(chart.y.title.escaped)\(chart.y.isLogarithmic ? ", logarithmic" : "")</text>",
        ]
        for tick in horizontal.ticks {
            parts.append("<path class='grid' d='M\(x(tick)) \(top)V\(bottom)'/>")
            parts.append("<text x='\(x(tick))' y='268' text-anchor='middle'>\(horizontal.label(tick).escaped)</text>")
        }
        for tick in vertical.ticks {
            parts.append("<path class='grid' d='M\(left) \(y(tick))H\(right)'/>")
            parts.append("<text x='\(left - 8)' y='\(y(tick))' dy='4' text-anchor='end'>\(vertical.label(tick))</text>")
        }
        if chart.y.unit == .ratio { parts.append("<path stroke='currentColor' d='M\(left) \(y(1))H\(right)'/>") }
        return parts
    }

    private func draw(_ line: Chart.Line) -> String {
        let points = zip(line.x, line.y).sorted { $0.0 < $1.0 }
        let path = points.map { "\(x($0)),\(y($1))" }.joined(separator: " ")
        let dots = (points.count > 16 ? [] : points).map {
            "<circle cx='\(x($0))' cy='\(y($1))' r='3'><title>\(chart.x.text($0).escaped): \(chart.y.unit.text($1))</title></circle>"
        }
        return "<g \(stroke(ofServer: line.name))><polyline points='\(path)'/>\(dots.joined())</g>"
    }
}
