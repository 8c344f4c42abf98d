package wire

// NamespaceHeader says for which namespace an upload is, so that it gives way to others with the rest of that namespace's work. It is no field,
// because older nodes refuse JSON with one that they do not know.
const NamespaceHeader = "X-Fanfold-Namespace"
