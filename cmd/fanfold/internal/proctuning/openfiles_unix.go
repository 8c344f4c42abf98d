//go:build unix

package proctuning

import "syscall"

// OpenFilesLimit returns this process's limit on open files, and whether it is known. The Go
// runtime has already raised it to the hard limit.
func OpenFilesLimit() (uint64, bool) {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0, false
	}
	return uint64(limit.Cur), true
}
