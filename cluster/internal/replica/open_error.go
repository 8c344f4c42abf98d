package replica

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/fsm"
)

// ClassifyOpenError marks a failure to open the state as corruption, unless the disk failed or the
// binary is too old.
func ClassifyOpenError(err error) error {
	if errors.Is(err, fsm.ErrFormat) {
		return exit.Mark(err, &exit.Error{Code: exit.Version, Reason: err.Error()})
	}
	if disk, ok := errors.AsType[syscall.Errno](err); ok && disk != syscall.ENOENT {
		return err
	}
	return fmt.Errorf("%w: %w", atomicfile.ErrCorrupt, err)
}
