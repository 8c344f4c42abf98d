//go:build !linux

package proctuning

// Reexec does nothing on this system.
func Reexec() {}

func requestHugePages() {}
