/// A line for the server log: a fixed message that an operator can search for, and the values that vary.
package struct Notice: Sendable, CustomStringConvertible {
    package enum Severity: String, Sendable {
        /// Requests fail or soon will, or data is at risk.
        case critical
        case warning
    }

    package let message: String
    package let fields: [(key: String, value: String)]
    /// Nil unless the line reports a health condition.
    package var severity: Severity?

    package init(_ message: StaticString, _ fields: KeyValuePairs<String, Any> = [:]) {
        self.message = message.description
        self.fields = fields.map { ($0.key, "\($0.value)") }
    }

    /// The message, followed by each field as `key=value`.
    package var description: String { message + fields.map { " \($0.key)=\($0.value)" }.joined() }
}
