//go:build !linux

package nodeproc

// Reexec does nothing on this system.
func Reexec() {}

func requestHugePages() {}
