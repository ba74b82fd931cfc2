import ArgumentParser
import CoreTypes
import Glibc
import Login

struct UserCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user", abstract: "Keeps the file of users whose passwords a server checks itself.",
        discussion: """
            Name the file by aviary.usersFile, the same on each server; a change counts for new logins within two seconds. \
            Clients log in with "addauth digest NAME:PASSWORD", and access lists name them as user:NAME. The file holds \
            salted scrypt hashes.

              aviaryctl user add /etc/aviary/users billing
            """,
        subcommands: [Add.self, Remove.self, List.self])

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds a user, or replaces one. The password is asked for, or is the first line of standard input."
        )

        @Argument(help: "The file of users; made if it is missing.") var file: String
        @Argument(help: "The user.") var name: String
        @Flag(name: .customLong("super"), help: "Access lists do not bind this user.") var isSuper = false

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
            guard isatty(STDIN_FILENO) == 1 else { return readLine() ?? "" }
            let typed = ["Password: ", "Once more: "].map { (prompt: String) in
                getpass(prompt).map { String(cString: $0) } ?? ""
            }
            guard typed[0] == typed[1] else { throw ValidationError("the two passwords differ") }
            return typed[0]
        }
    }

    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes a user. Connections that are logged in stay.")

        @Argument(help: "The file of users.") var file: String
        @Argument(help: "The user.") var name: String

        func run() throws {
            let (text, users) = try UserCommand.read(file)
            guard users[name] != nil else {
                throw SecretFile(file).failure("it has no user \(shown(name.utf8))", status: 1)
            }
            try SecretFile(file).write(UserCommand.lines(of: text, without: name))
        }
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Lists the users.")

        @Argument(help: "The file of users.") var file: String
        @Flag(help: "One JSON object a line.") var json = false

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
            say("aviaryctl: \(error)")
            throw ExitCode(65)
        }
    }

    private static func lines(of text: String, without name: String) -> String {
        text.split(whereSeparator: \.isNewline).filter { !$0.drop(while: \.isWhitespace).hasPrefix(name + ":") }.map {
            $0 + "\n"
        }.joined()
    }
}
