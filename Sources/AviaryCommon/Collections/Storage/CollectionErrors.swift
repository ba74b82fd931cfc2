extension AviaryError {
    static func tooOld(for path: String, stored: Int, declared: Int) -> AviaryError {
        AviaryError(
            .newerVersion,
            "\(path.short): version \(stored) is stored, but this program declares version \(declared); upgrade the program"
        )
    }

    static func notMigrated(_ path: String, stored: Int, declared: Int) -> AviaryError {
        AviaryError(
            .notReady,
            "\(path.short): version \(stored) is stored, but this program declares version \(declared); call migrate")
    }

    static func changedIndexKey(at entry: String) -> AviaryError {
        AviaryError(
            .damaged,
            """
            \(entry.short): the index disagrees with its records; if the index's key has changed, raise the index's \
            version and call migrate; if another tool has changed the collection, call repair
            """)
    }

    static func changedPrimaryKey(at path: String, key: EncodedKey) -> AviaryError {
        AviaryError(
            .damaged,
            """
            \(path.short): the record's primary key is \(key.name.short), which is not its name; if the collection's key \
            has changed, declare migration(to:keyFrom:); if the record was restored, call repair; if it was edited, \
            correct it or call deleteRecord
            """)
    }

    static func duplicateKey(at entry: String, _ first: EncodedKey, _ second: EncodedKey) -> AviaryError {
        AviaryError(
            .nodeExists,
            """
            \(entry.short): the records \(first.name.short) and \(second.name.short) cannot have the same key in a \
            unique index; change one of them, or call deleteRecord
            """)
    }

    static func misreadRecord(at path: String) -> AviaryError {
        AviaryError(
            .damaged,
            """
            \(path.short): the record's index keys are unknown, because this program's decoder replaces one of its values; \
            upgrade the program, or if it is the newest, rebuild the index
            """)
    }

    static func unreadableRecord(at path: String, _ error: any Error) -> AviaryError {
        AviaryError(
            .damaged,
            "\(path.short): this program cannot read the record: \(error); correct the program or the record, or call deleteRecord"
        )
    }
}
