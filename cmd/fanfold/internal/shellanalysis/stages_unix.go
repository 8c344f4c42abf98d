//go:build unix

package shellanalysis

import "syscall"

func makePipe(path string) error { return syscall.Mkfifo(path, 0o600) }
