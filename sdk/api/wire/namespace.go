package wire

// NamespaceHeader names the namespace of an upload, so that the upload is throttled with the rest
// of that namespace's work. It is a header because older nodes reject JSON with unknown fields.
const NamespaceHeader = "X-Fanfold-Namespace"
