// `import AviaryClient` also provides the types and recipes that the embedded store and the client share.
@_exported public import AviaryCommon
