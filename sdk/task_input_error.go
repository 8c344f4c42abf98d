package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// inputError is the cause of a CodecError for a task's input. Its member lets the cluster tell
// whether a signal is at fault, and which, when the input combines several values.
type inputError struct {
	error
	member string // "" if unknown
}

func (e *inputError) Unwrap() error { return e.error }

// newInputError decodes each member of doc alone, since the error of an UnmarshalJSON has no path.
func newInputError(doc []byte, t reflect.Type, err error) *inputError {
	var members map[string]json.RawMessage
	if !jsontype.DecodesItself(t) {
		_ = json.Unmarshal(doc, &members) // any other document has none
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		alone, _ := json.Marshal(map[string]json.RawMessage{name: members[name]})
		if decode(alone, reflect.New(t).Interface()) != nil {
			return &inputError{err, sdkerr.Clip(name, maxErrorType)}
		}
	}
	return &inputError{error: err}
}

// renameError makes a task wait for a worker whose input type fits, without using an attempt.
type renameError struct{ error }

// checkRename rejects an input that would decode without the value of a renamed field. A function
// is held instead; see functionHandler.
func (c *taskCore) checkRename(ctx context.Context, input []byte) error {
	a, ok := worker.Find(ctx)
	if !ok || !a.HasOtherTypes() || c.function {
		return nil
	}
	rename := jsontype.FindRename(input, c.in, false)
	if rename == nil {
		return nil
	}
	return &renameError{errors.New("the input " + rename.Describe(ownerOf(a).client.cfg.Codec != nil))}
}
