import ArgumentParser
import BenchmarkSupport

/// How to connect to running servers, and where to put the run's znodes.
struct WorkspaceOptions: ParsableArguments {
    @OptionGroup var connection: ConnectionOptions
    @Option(help: "Work in a new child of this znode, which is deleted afterwards.")
    var path = "/"

    func validate() throws {
        let names = path.split(separator: "/")
        guard path.hasPrefix("/"), !names.contains("."), !names.contains(".."), names.first != "zookeeper" else {
            throw ValidationError(
                "cannot work under '\(path)': use an absolute path outside /zookeeper, such as /tests")
        }
    }

    func newWorkspace() -> String { Workspace.path(in: path.split(separator: "/")) }

    /// Gives every running server the connection settings and the path of a new workspace.
    func applied(to recipes: [ServerRecipe]) throws -> [ServerRecipe] {
        var recipes = try connection.applied(to: recipes)
        for index in recipes.indices where recipes[index].isExternal {
            recipes[index].root = newWorkspace()
        }
        return recipes
    }
}
