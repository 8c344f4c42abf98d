//go:build unix

package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// heldElsewhere reports whether an error of Lock means that the lock is held.
func heldElsewhere(err error) bool { return errors.Is(err, atomicfile.ErrInUse) }

// lockShared takes a read lock, which needs no write access and conflicts with a node's lock.
func lockShared(path string) (io.Closer, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_RDLCK}); err != nil {
		return nil, errors.Join(fmt.Errorf("%w (%s is locked: %v)", atomicfile.ErrInUse, path, err), f.Close())
	}
	return f, nil
}
