package diskwatchdog

import (
	"os"
	"syscall"
)

func allocate(f *os.File, offset, length int64) error {
	return syscall.Fallocate(int(f.Fd()), 0, offset, length)
}

// InMemory reports whether path is on a file system that stores its files in memory.
func InMemory(path string) bool {
	const tmpfs = 0x01021994 // see statfs(2)
	var s syscall.Statfs_t
	return syscall.Statfs(path, &s) == nil && s.Type == tmpfs
}
