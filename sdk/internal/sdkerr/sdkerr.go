// Package sdkerr holds what packages sdk and worker both need to know about errors.
package sdkerr

import (
	"errors"
	"fmt"
	"strings"
)

// Package sdk exports these errors under the same names, and documents them.
var (
	ErrNotFound    = errors.New("not found")
	ErrInvalid     = errors.New("invalid")
	ErrTooLarge    = errors.New("too large")
	ErrClosed      = errors.New("client closed")
	ErrJobFailed   = errors.New("job failed")
	ErrJobCanceled = errors.New("job canceled")
	ErrLeaseLost   = errors.New("lease lost")
	ErrDraining    = errors.New("worker draining")
	ErrStuck       = errors.New("all slots are held by stuck handlers")
	ErrStreamFull  = fmt.Errorf("stream full: %w", ErrTooLarge)
)

// MaxMessage limits the stored message of an error, in bytes.
const MaxMessage = 4 << 10

// maxWrapped limits the errors in one chain or tree. errors.As would follow a cycle forever.
const maxWrapped = 100_000

// Finite reports whether unwrapping err comes to an end.
func Finite(err error) bool {
	todo := []error{err}
	for n := 0; len(todo) > 0; n++ {
		if n+len(todo) > maxWrapped {
			return false
		}
		last := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		switch e := last.(type) {
		case interface{ Unwrap() error }:
			todo = append(todo, e.Unwrap())
		case interface{ Unwrap() []error }:
			todo = append(todo, e.Unwrap()...)
		}
	}
	return true
}

// Clip truncates s to n bytes and drops invalid UTF-8, which protobuf cannot encode.
func Clip(s string, n int) string {
	if len(s) > n {
		s = s[:n]
	}
	return strings.ToValidUTF8(s, "")
}
