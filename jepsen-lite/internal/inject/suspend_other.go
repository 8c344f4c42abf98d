//go:build chaos && !(linux && amd64)

package inject

// standStill does nothing on this system, so the monotonic clock of a stopped process keeps
// running.
func standStill(string) error { return nil }
