/// The znode from which data was read, for the messages of decoding errors. All origins are equal, so that equal data
/// from different znodes stays equal.
struct DataOrigin: Hashable, Sendable {
    private let path: String

    init(_ path: String) { self.path = path }

    static func == (left: DataOrigin, right: DataOrigin) -> Bool { true }

    func hash(into hasher: inout Hasher) {}

    func decode<Value: Decodable>(_ type: Value.Type, from data: [UInt8]?) throws -> Value {
        do {
            return try JSONDocument.decode(type, from: data ?? [])
        } catch let error as DecodingError {
            throw error.changingContext(named)
        }
    }

    private func named(_ context: DecodingError.Context) -> DecodingError.Context {
        DecodingError.Context(
            codingPath: context.codingPath, debugDescription: "\(path.short): \(context.debugDescription)",
            underlyingError: context.underlyingError)
    }
}
