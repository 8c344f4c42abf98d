// Package fsmpb (server internals) holds the generated protobuf messages of the replicated log.
// They are documented in command.proto and unique.proto.
package fsmpb
