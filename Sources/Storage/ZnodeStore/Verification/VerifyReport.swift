package import CoreTypes

/// The totals and findings of a verification.
package struct VerifyReport: Equatable, Sendable {
    /// The slot of the verified checkpoint; 0 if the store has no checkpoint.
    package var slot = Slot.none
    package var rowCount: UInt64 = 0
    /// The corruption found, with file, key and remedy. By default limited to the first 100 findings.
    package var findings: [StoreError] = []

    /// Whether no corruption was found.
    package var isWhole: Bool { findings.isEmpty }
}

/// Throttles a verification and reports its progress.
package struct VerifyPace: Sendable {
    /// The number of findings at which the verification stops.
    package var findingCountMax = 100
    /// Called periodically. May block to limit the rate. Returning false cancels the verification.
    package var afterStep: (@Sendable (VerifyProgress) -> Bool)?

    package init() {}
}

/// The progress of a verification.
package struct VerifyProgress: Equatable, Sendable {
    package var rowCount: UInt64 = 0
    /// The expected number of znode rows.
    package var rowCountTotal: UInt64 = 0
    /// Bytes of rows and large data since the last call.
    package var byteCount = 0
}
