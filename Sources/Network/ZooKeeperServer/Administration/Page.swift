import CoreTypes

/// Builds a status page: plain HTML without scripts.
struct Page {
    private var body = ""

    /// Escapes untrusted text for HTML.
    static func escaped(_ text: String) -> String {
        var result = ""
        for scalar in text.printable(keeping: "\t\r\n").unicodeScalars {
            switch scalar {
            case "&": result += "&amp;"
            case "<": result += "&lt;"
            case ">": result += "&gt;"
            case "\"": result += "&quot;"
            case "'": result += "&#39;"
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }

    /// A link to a znode. Every byte except letters, digits and `/` is percent-encoded, so all browsers read the same
    /// path.
    static func link(toZnode path: String, _ text: String) -> String {
        let target = path.utf8.map { byte in
            let isPlain = Character(Unicode.Scalar(byte)).isASCII && Character(Unicode.Scalar(byte)).isLetter
            let isDigit = (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
            if isPlain || isDigit || byte == UInt8(ascii: "/") { return String(Unicode.Scalar(byte)) }
            return "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16)
        }
        return "<a href=\"/tree?path=\(target.joined())\">\(escaped(text))</a>"
    }

    mutating func heading(_ text: String) { body += "<h2>\(Self.escaped(text))</h2>\n" }

    mutating func paragraph(html: String, kind: String = "") { body += "<p class=\"\(kind)\">\(html)</p>\n" }

    mutating func text(_ text: String) { body += "<pre>\(Self.escaped(text))</pre>\n" }

    /// Adds a grid of named values.
    mutating func figures(_ figures: [(name: String, value: String)]) {
        body += "<dl>\n"
        for figure in figures {
            body += "<div><dt>\(Self.escaped(figure.name))</dt><dd>\(Self.escaped(figure.value))</dd></div>\n"
        }
        body += "</dl>\n"
    }

    /// - Parameter items: HTML, which is not escaped.
    mutating func list(_ items: [String]) { body += "<ul>" + items.map { "<li>\($0)</li>\n" }.joined() + "</ul>\n" }

    /// - Parameter rows: cells of HTML, which is not escaped.
    mutating func table(_ titles: [String], rows: [[String]], kind: String = "", rowKinds: [String] = []) {
        body += "<table class=\"\(kind)\"><tr>" + titles.map { "<th>\(Self.escaped($0))</th>" }.joined() + "</tr>\n"
        for (index, row) in rows.enumerated() {
            body += index < rowKinds.count ? "<tr class=\"\(rowKinds[index])\">" : "<tr>"
            body += row.map { "<td>\($0)</td>" }.joined() + "</tr>\n"
        }
        body += "</table>\n"
    }

    /// - Parameter refreshSeconds: nil for a page that does not reload itself.
    func html(title: String, refreshSeconds: Int? = nil) -> String {
        let refresh = refreshSeconds.map { "<meta http-equiv=\"refresh\" content=\"\($0)\">" } ?? ""
        return """
            <!doctype html>
            <html lang="en"><head><meta charset="utf-8">\(refresh)
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <title>\(Self.escaped(title))</title>
            <style>\(Self.style)</style></head>
            <body><header><h1>\(Self.escaped(title))</h1>
            <nav><a href="/">Overview</a> <a href="/tree?path=/">Znodes</a> <a href="/commands">Commands</a>
            <a href="/metrics">Metrics</a></nav></header>
            \(body)</body></html>

            """
    }

    private static let style = """
        :root { color-scheme: light dark; --line: color-mix(in srgb, currentColor 18%, transparent) }
        body { font: 15px/1.5 system-ui, sans-serif; max-width: 60rem; margin: 0 auto; padding: 1.5rem }
        header { display: flex; flex-wrap: wrap; align-items: baseline; justify-content: space-between; gap: .5rem }
        h1 { font-size: 1.35rem; margin: 0 } h2 { font-size: 1.05rem; margin: 2rem 0 .5rem }
        nav a { margin-left: 1rem }
        dl { display: grid; grid-template-columns: repeat(auto-fill, minmax(10rem, 1fr)); gap: .75rem; margin: 1rem 0 }
        dl div { border: 1px solid var(--line); border-radius: .5rem; padding: .5rem .75rem }
        dt { font-size: .8rem; opacity: .7 } dd { margin: 0; font-size: 1.15rem; overflow-wrap: anywhere; font-variant-numeric: tabular-nums }
        table { border-collapse: collapse; width: 100% }
        th, td { text-align: left; padding: .35rem .75rem .35rem 0; border-bottom: 1px solid var(--line) }
        td { overflow-wrap: anywhere; font-variant-numeric: tabular-nums }
        pre { border: 1px solid var(--line); border-radius: .5rem; padding: .75rem; white-space: pre-wrap; overflow-wrap: anywhere }
        ul { columns: 14rem; list-style: none; padding: 0 } li { overflow-wrap: anywhere; padding: .1rem 0 }
        .usage { table-layout: fixed; margin-bottom: 1rem } .usage th:first-child { width: 50% }
        .servers { margin-bottom: 1.5rem } .servers :is(th, td):first-child { padding-left: .5rem }
        .servers td:not(:nth-child(2)) { overflow-wrap: normal } .servers td:nth-child(2) { min-width: 8rem }
        .away { background: #b3261e; color: #fff } .behind { background: #f0b40040 }
        .trouble { border-left: .25rem solid #c33; padding-left: .75rem }
        """
}
