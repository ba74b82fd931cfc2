internal import FoundationEssentials

/// The znode from which data was read, for the messages of decoding errors. All origins are equal, so that equal data
/// from different znodes stays equal.
struct DataOrigin: Hashable, Sendable {
    private static let decoder = JSONDecoder()

    private let path: String

    init(_ path: String) { self.path = path }

    static func == (left: DataOrigin, right: DataOrigin) -> Bool { true }

    func hash(into hasher: inout Hasher) {}

    func decode<Value: Decodable>(_ type: Value.Type, from data: [UInt8]?) throws -> Value {
        do {
            return try Self.decoder.decode(type, from: Data(data ?? []))
        } catch DecodingError.dataCorrupted(let context) {
            throw DecodingError.dataCorrupted(named(context))
        } catch DecodingError.keyNotFound(let key, let context) {
            throw DecodingError.keyNotFound(key, named(context))
        } catch DecodingError.typeMismatch(let type, let context) {
            throw DecodingError.typeMismatch(type, named(context))
        } catch DecodingError.valueNotFound(let type, let context) {
            throw DecodingError.valueNotFound(type, named(context))
        }
    }

    private func named(_ context: DecodingError.Context) -> DecodingError.Context {
        DecodingError.Context(
            codingPath: context.codingPath, debugDescription: "\(path.short): \(context.debugDescription)",
            underlyingError: context.underlyingError)
    }
}
