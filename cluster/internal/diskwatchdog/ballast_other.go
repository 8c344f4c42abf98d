//go:build !linux

package diskwatchdog

import (
	"errors"
	"os"
)

func allocate(*os.File, int64, int64) error { return errors.ErrUnsupported }

// InMemory reports whether path is on a file system that stores its files in memory.
func InMemory(string) bool { return false }
