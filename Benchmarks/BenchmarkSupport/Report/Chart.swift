/// A line chart with one line per server.
package struct Chart: Codable, Sendable {
    struct Axis: Codable {
        var title: String
        var unit: Figure.Unit
        var isLogarithmic: Bool
        /// The names of the positions 0, 1 and so on, which are evenly spaced.
        var categories: [String]?

        init(_ title: String, categories: [String]) {
            self.init(title, .count)
            self.categories = categories
        }

        func text(_ value: Double) -> String { categories?.dropFirst(max(0, Int(value))).first ?? unit.text(value) }

        init(_ title: String, _ unit: Figure.Unit, isLogarithmic: Bool = false) {
            self.title = title
            self.unit = unit
            self.isLogarithmic = isLogarithmic
        }
    }

    struct Line: Codable {
        var name: String
        var x: [Double] = []
        var y: [Double] = []
    }

    /// An event at a position on the horizontal axis.
    struct Mark: Codable {
        var name: String
        var x: Double
        /// True for frequent events, which are drawn faintly so that they do not hide the lines.
        var isMinor = false
    }

    var title: String
    var x: Axis
    var y: Axis
    var lines: [Line] = []
    var marks: [Mark] = []

    mutating func add(_ name: String, x: Double, y: Double) {
        let index = lines.firstIndex { $0.name == name } ?? lines.count
        if index == lines.count { lines.append(Line(name: name)) }
        lines[index].x.append(x)
        lines[index].y.append(y)
    }
}
