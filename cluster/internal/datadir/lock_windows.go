package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

const errSharingViolation = syscall.Errno(32)

// heldElsewhere reports whether an error of Lock means that the lock is held. On Windows it does
// not tell, so lockShared decides.
func heldElsewhere(error) bool { return false }

// lockShared opens the file for reading, which conflicts with a node's exclusive handle.
func lockShared(path string) (io.Closer, error) {
	f, err := os.Open(path)
	if errors.Is(err, errSharingViolation) {
		return nil, fmt.Errorf("%w (%s is locked)", atomicfile.ErrInUse, path)
	} else if err != nil {
		return nil, err
	}
	return f, nil
}
