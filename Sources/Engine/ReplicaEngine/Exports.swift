// The interface of the engine uses the errors, identities and reports of the directory.
@_exported public import ReplicaDirectory
