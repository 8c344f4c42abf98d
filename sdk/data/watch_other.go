//go:build !linux

package data

// openForWriting always returns false on this system, so the watcher relies on size and
// modification time alone.
func openForWriting(string) bool { return false }
