//go:build unix

package filemap

import (
	"fmt"
	"os"
	"syscall"
)

// signalOf returns the signal that terminated a process, or 0.
func signalOf(state *os.ProcessState) int {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return int(status.Signal())
	}
	return 0
}

// fileID identifies a file independently of its name.
func fileID(info os.FileInfo) string {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
	}
	return ""
}

// shareFile opens a file again for a command. inUse closes this process's copy, and reports whether
// any descendant of the command still has one: they share a lock, which ends with the last copy.
func shareFile(file *os.File) (shared *os.File, inUse func() bool, err error) {
	if shared, err = os.OpenFile(file.Name(), os.O_WRONLY, 0); err != nil {
		return nil, nil, err
	}
	_ = syscall.Flock(int(shared.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // some file systems have no locks
	return shared, func() bool {
		_ = shared.Close()
		defer syscall.Flock(int(file.Fd()), syscall.LOCK_UN)
		return syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == syscall.EWOULDBLOCK
	}, nil
}
