package replay

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"slices"

	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// A function gets its errors from the journal, so that a replay takes the same branch. To let errors.Is
// find sql.ErrNoRows there, a failure has a hash of the type and the text of each error that it wraps.

const (
	hashBytes     = 8
	maxChainBytes = 16 * hashBytes // the cluster's limit
)

// matchedByMethod has the standard errors that others match without wrapping them.
var matchedByMethod = []error{
	fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, context.Canceled, context.DeadlineExceeded, errors.ErrUnsupported,
}

func hashOf(err error) []byte {
	h := fnv.New64a()
	fmt.Fprintf(h, "%T\x00%v", err, err)
	return h.Sum(nil)
}

// ChainOf returns apiv1.TaskError.Chain for an error. A long one keeps the innermost errors.
func ChainOf(err error) (chain []byte) {
	walkErrors(err, func(err error) {
		if recorded, ok := err.(*RecordedError); ok {
			chain = append(chain, recorded.entry.Err.Chain...)
		} else {
			chain = append(chain, hashOf(err)...)
		}
	})
	for _, standard := range matchedByMethod {
		if errors.Is(err, standard) {
			chain = append(chain, hashOf(standard)...)
		}
	}
	return chain[max(len(chain)-maxChainBytes, 0):]
}

// walkErrors visits an error's tree, outermost first. Precondition: the tree is finite.
func walkErrors(err error, visit func(error)) {
	if err == nil {
		return
	}
	visit(err)
	walkErrors(errors.Unwrap(err), visit)
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, inner := range joined.Unwrap() {
			walkErrors(inner, visit)
		}
	}
}

// RecordedError is the innermost error of what a function gets for a failed step or call.
type RecordedError struct{ entry *Entry }

// Recorded returns the RecordedError of an entry that has failed.
func (e *Entry) Recorded() *RecordedError { return &RecordedError{e} }

func (e *RecordedError) Error() string { return e.entry.Err.Message }

// Is reports whether the original error wrapped one like target. In an older run, an earlier worker
// may have taken the branch for false.
func (e *RecordedError) Is(target error) bool {
	want := hashOf(target)
	for hash := range slices.Chunk(e.entry.Err.Chain, hashBytes) {
		if slices.Equal(hash, want) {
			return e.entry.x.v12Rules
		}
	}
	return false
}

// entriesIn returns the numbers of the entries whose errors a function returns as err.
func (x *Execution) entriesIn(err error) (numbers []uint64) {
	if !sdkerr.Finite(err) {
		return nil
	}
	walkErrors(err, func(err error) {
		if recorded, ok := err.(*RecordedError); ok && recorded.entry.x == x {
			numbers = append(numbers, recorded.entry.number)
		}
	})
	return numbers
}
