/// The workload files that are compiled into the tool.
package enum BuiltInWorkloads {
    package static var names: [String] { files.map(\.key) }

    static func text(_ name: String) -> String? { files.first { $0.key == name }?.value }

    private static let files: KeyValuePairs<String, String> = [
        "ycsb-a": """
        # YCSB A: update-heavy.
        distribution = zipf
        get = 50
        set = 50
        """,
        "ycsb-b": """
        # YCSB B: read-mostly.
        distribution = zipf
        get = 95
        set = 5
        """,
        "ycsb-c": """
        # YCSB C: read-only.
        distribution = zipf
        get = 100
        """,
        "ycsb-d": """
        # YCSB D: inserts, and reads that favor the newest znodes.
        distribution = latest
        get = 95
        create = 5
        """,
        "clickhouse": """
        # A mix like that of ClickHouse's replicated tables.
        children = 100
        value-bytes = 16-256
        get = 38
        create = 17
        delete = 17
        multi = 11
        set = 9
        list = 4
        """,
        "service-discovery": """
        # Instances register with ephemeral znodes, and clients watch the services.
        children = 20
        value-bytes = 64-256
        distribution = zipf
        sessions = 128
        outstanding = 1
        ephemeral = true
        watch-percent = 20
        get = 50
        list = 30
        exists = 8
        create = 5
        delete = 5
        set = 2
        """,
        "churn": """
        # Writes of every kind and watches, on a tree of constant size.
        children = 100
        value-bytes = 16-256
        watch-percent = 5
        get = 40
        list = 2
        set = 20
        multi = 4
        create = 17
        delete = 17
        """,
    ]
}
