/// All conditions of a replica at one point in time. Every interface that reports health derives its output from this.
package struct Health: Sendable {
    /// At most one of each kind, most important first.
    package var conditions: [HealthCondition] = []

    /// The first reason why the replica is not ready; nil if it is ready.
    package var notReady: HealthCondition? { conditions.first(where: \.blocksReadiness) }

    /// The conditions other than an outage, in one line; nil if there are none.
    package var warning: String? {
        let texts = conditions.filter { !$0.kind.isOutage }.map(\.description)
        return texts.isEmpty ? nil : texts.joined(separator: " | ")
    }

    package subscript(kind: HealthCondition.Kind) -> HealthCondition? { conditions.first { $0.kind == kind } }

    package var metrics: [Metric] {
        let names = conditions.map(\.kind.rawValue).joined(separator: ",")
        var metrics: [Metric] = [
            .flag("ready", notReady == nil, "1 if the server is ready to serve clients."),
            .text("not_ready_reason", notReady?.kind.rawValue ?? "none"),
        ]
        if let notReady { metrics.append(.text("not_ready_detail", notReady.description)) }
        metrics.append(.text("health_warning", warning ?? "none"))
        metrics.append(.gauge("health_condition_count", conditions.count, "Active health conditions."))
        metrics.append(.text("health_conditions", names.isEmpty ? "none" : names))
        return metrics + conditions.map { Metric.text("condition_\($0.kind.rawValue)", $0.detail) }
    }
}
