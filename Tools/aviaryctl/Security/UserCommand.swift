import ArgumentParser
import CoreTypes
import Glibc
import Login
import ToolOutput
import TypedText

struct UserCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user", abstract: "Manage the users file for password authentication.",
        discussion: """
            Set aviary.usersFile to this file, and keep it identical on every server. A change applies to new \
            authentications within two seconds. Clients authenticate with "addauth digest NAME:PASSWORD", and \
            ACLs refer to them as user:NAME. The file stores salted scrypt hashes.

              aviaryctl user add /etc/aviary/users billing
            """,
        subcommands: [Add.self, Remove.self, List.self])

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add or replace a user. Prompts for the password, or reads the first line of standard input."
        )

        @Argument(help: "The users file, which is created if it is missing.") var file: String
        @Argument(help: "The user name.") var name: String
        @Flag(name: .customLong("super"), help: "Make the user a superuser, who bypasses ACLs.") var isSuper = false

        func run() throws {
            let (text, _) = try UserCommand.read(file)
            let password = try readPassword()
            let user: UserFile.User
            do throws(LoginError) {
                user = try UserFile.User(name: name, password: Array(password.utf8), isSuper: isSuper)
            } catch {
                throw ValidationError("\(error)")
            }
            try SecretFile(file).write(UserCommand.lines(of: text, without: name) + user.line + "\n")
        }

        private func readPassword() throws -> String {
            guard isatty(STDIN_FILENO) == 1 else {
                var lines = try LineReader("-")
                return try lines.next() ?? ""
            }
            let typed = try ["Password: ", "Repeat password: "].map { (prompt: String) in
                try getpass(prompt).map {
                    try String(typed: Array(UnsafeRawBufferPointer(start: $0, count: strlen($0))))
                } ?? ""
            }
            guard typed[0] == typed[1] else { throw ValidationError("the passwords do not match") }
            return typed[0]
        }
    }

    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a user. The servers close its connections.")

        @Argument(help: "The users file.") var file: String
        @Argument(help: "The user name.") var name: String

        func run() throws {
            let (text, users) = try UserCommand.read(file)
            guard users[name] != nil else {
                throw SecretFile(file).failure("there is no user \(shown(name.utf8))", status: 1)
            }
            try SecretFile(file).write(UserCommand.lines(of: text, without: name))
        }
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the users.")

        @Argument(help: "The users file.") var file: String
        @Flag(help: "Print one JSON object per line.") var json = false

        func run() throws {
            guard access(file, F_OK) == 0 else { throw SecretFile(file).failure("there is no such file") }
            for user in try UserCommand.read(file).users.users {
                let object = jsonObject([("name", .text(user.name)), ("super", .flag(user.isSuper))])
                print(json ? object : user.name + (user.isSuper ? " (super)" : ""))
            }
        }
    }

    private static func read(_ path: String) throws -> (text: String, users: UserFile) {
        let text = try SecretFile(path).read() ?? ""
        do throws(LoginError) {
            return (text, try UserFile(parsing: text, file: path))
        } catch {
            throw ExitCode(65).printing("\(error)")
        }
    }

    private static func lines(of text: String, without name: String) -> String {
        text.split(whereSeparator: \.isNewline).filter { !$0.drop(while: \.isWhitespace).hasPrefix(name + ":") }.map {
            $0 + "\n"
        }.joined()
    }
}
