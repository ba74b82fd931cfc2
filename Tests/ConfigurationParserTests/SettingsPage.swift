@testable import ConfigurationParser

/// Generates `docs/reference/zookeeper-settings.md` from the table that the parser uses.
enum SettingsPage {
    static var text: String {
        var (honored, ignored, unsupported, protections) = ("", "", "", "")
        for row in ConfigurationKey.all {
            let names = row.names.map { "`\($0)`" }.joined(separator: ", ")
            switch row.treatment {
            case .own: break
            case .honored(let note): honored += "| \(names) | \(note) |\n"
            case .ignored(let reason): ignored += "| \(names) | \(reason) |\n"
            case .unsupported(let setting):
                let line = "| \(names) | \(condition(of: setting)) | \(setting.cause) | \(setting.remedy) |\n"
                if setting.isProtection { protections += line } else { unsupported += line }
            }
        }
        return """
            # ZooKeeper settings

            <!-- Generated from Sources/Network/ConfigurationParser by ZooKeeperSettingTests with REWRITE=1. -->

            Every key and system property in ZooKeeper 3.9's administrator guide is honored, ignored or unsupported. This page
            also lists common keys that the guide omits. Any other key is ignored with a warning.

            Names are shown without the prefix `zookeeper.`, which is optional in `zoo.cfg`. A trailing `*` stands for all keys
            that begin with the rest of the name and have no row of their own. System properties are read from `-D` options,
            `SERVER_JVMFLAGS` and `JVMFLAGS`; `zoo.cfg` takes precedence. Keys that ZooKeeper reads only from `zoo.cfg`, such as
            `clientPort`, belong there.

            ## Honored

            | Setting | Notes |
            | --- | --- |
            \(honored)
            ## Ignored

            The server logs a warning with the reason, and starts.

            | Setting | Reason |
            | --- | --- |
            \(ignored)
            ## Unsupported

            With one of these settings the server refuses to start on a new, imported or restored data directory, and exits with
            status 78. On a directory that a server has already run in, it logs a warning and ignores the setting, so an upgrade
            does not stop it. Apply the remedy before you replace a disk or add a server.

            | Setting | Refused if | Cause | Remedy |
            | --- | --- | --- | --- |
            \(unsupported)
            ### Unsupported protections

            These settings ask for a protection that the server cannot give. They are refused on every data directory.

            | Setting | Refused if | Cause | Remedy |
            | --- | --- | --- | --- |
            \(protections)
            """
    }

    private static func condition(of setting: UnsupportedSetting) -> String {
        func either(_ words: [String]) -> String { words.map { "`\($0)`" }.joined(separator: " or ") }
        let value =
            switch setting.trigger {
            case .anyValue: "set"
            case .value(let value): either([value])
            case .otherThan(let values): "anything but \(either(values))"
            }
        return value + (setting.onlyWith.isEmpty ? "" : ", with \(either(setting.onlyWith))")
    }
}
