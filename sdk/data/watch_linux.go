package data

import (
	"os"

	"golang.org/x/sys/unix"
)

// openForWriting reports whether a process on this machine has the file open for writing, in which
// case Linux refuses a read lease on it. It returns false if leases are unavailable, as for other
// users' files and on some network file systems.
func openForWriting(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	// Closing the file releases the lease.
	_, err = unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	return err == unix.EAGAIN
}
