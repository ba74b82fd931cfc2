package import CoreTypes
import FoundationEssentials

extension JSONValue {
    package init(encoding value: some Encodable, isOneLine: Bool = false) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes, isOneLine ? [] : .prettyPrinted]
        self = .encoded(String(decoding: try encoder.encode(value), as: UTF8.self))
    }

    package static func integer(_ value: some BinaryInteger) -> JSONValue { .signed(Int64(clamping: value)) }

    /// A measurement, rounded to three decimal places.
    package static func rounded(_ value: Double) -> JSONValue { .real((value * 1000).rounded() / 1000) }

    package static func rounded(_ values: [Double]) -> JSONValue { .list(values.map { .rounded($0) }) }

    /// An object of measurements, sorted by name.
    static func rounded(_ values: [String: Double]) -> JSONValue {
        .object(values.sorted { $0.key < $1.key }.map { ($0.key, .rounded($0.value)) })
    }
}
