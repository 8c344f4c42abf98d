// Package logentry encodes and decodes the entries of the replicated log. An entry
// is a format byte followed by a protobuf fsmpb.Entry, which holds the proposer's time and a list
// of commands.
//
// EncodeEntry and DecodeEntry handle the plain format, and Packer compresses large entries.
// WithoutCommands and WithoutTimer let an operator amend an entry that no replica can apply.
//
// The most frequent commands use generated codecs (fast_path.go). These must produce the same bytes
// and the same messages as the protobuf library. A decoded entry may alias its input, so the state
// machine must copy whatever it keeps in memory.
package logentry
