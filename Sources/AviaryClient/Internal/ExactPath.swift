/// A path that compares by its bytes, as the server's paths do. `String` compares normalized characters, so it treats
/// precomposed and decomposed accents as equal.
struct ExactPath: Hashable {
    let text: String

    init(_ text: String) { self.text = text }

    static func == (left: ExactPath, right: ExactPath) -> Bool { left.text.utf8.elementsEqual(right.text.utf8) }

    func hash(into hasher: inout Hasher) { hasher.combine(text) }
}

extension Dictionary where Key == ExactPath {
    subscript(path: String) -> Value? {
        get { self[ExactPath(path)] }
        set { self[ExactPath(path)] = newValue }
    }
}
