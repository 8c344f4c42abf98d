// Package exit defines the exit codes of a node and the error that carries one. Package cluster
// exports them; they are here so that its internal packages can use them too.
package exit

import "fmt"

// Exit codes. Package cluster documents them as ExitInvariant and so on.
const (
	Invariant  = 70
	LogStore   = 71
	StateStore = 72
	Version    = 73
	Divergence = 74
	Corruption = 75
	Removed    = 76
)

// Error reports why a node stopped permanently.
type Error struct {
	Code   int
	Reason string
}

func (e *Error) Error() string {
	return fmt.Sprintf("cluster: the node stopped with code %d: %s", e.Code, e.Reason)
}

// Mark returns an error with the text of err that also matches mark, which decides the exit code or
// another reaction of the caller.
func Mark(err, mark error) error { return markedError{err, mark} }

type markedError struct {
	error
	mark error
}

func (e markedError) Unwrap() []error { return []error{e.error, e.mark} }
