package replay

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// Input is the input of a call or compensation.
type Input struct {
	Doc  []byte
	Type reflect.Type
	// Convert decodes a document into the input's Go type, and encodes it again.
	Convert func(doc []byte) ([]byte, error)
}

// hasSum reports whether a document has the checksum that an entry was recorded with.
func (x *Execution) hasSum(e *Entry, doc []byte) bool {
	return e.sum == sumOfInput(x.key.job, doc) || e.sum == sumOfInput(x.key.job, unescapeInvalid(doc))
}

// checkInput does not return unless an input equals the recorded one in the fields that both have.
func (x *Execution) checkInput(e *Entry, in *Input) {
	if x.hasSum(e, in.Doc) {
		return
	}
	recorded := x.recordedInput(e)
	if !x.hasSum(e, recorded) { // the child job is gone, or its input was replaced
		if x.dry != nil {
			x.mismatch(e.kind, e, wording.OtherInput)
		}
		x.mismatch(e.kind, e, wording.OtherInput+", which is no longer available")
	}
	if e.kind == kindCompensation || !e.finished { // a task has yet to read it
		_ = x.CheckFields("input of "+e.name, recorded, in.Type, false) // only for a dry run
	}
	x.compareInput(e, recorded, in)
}

// CheckSent does not return unless a step has sent the same value to the same address.
func (x *Execution) CheckSent(e *Entry, sameAddress bool, recorded []byte, in *Input) {
	switch {
	case e.copied:
	case !sameAddress:
		x.mismatch(e.kind, e, "it was recorded with another recipient")
	case sumOfInput("", recorded) != sumOfInput("", in.Doc):
		x.compareInput(e, recorded, in)
	}
}

func (x *Execution) compareInput(e *Entry, recorded []byte, in *Input) {
	converted, err := in.Convert(recorded) // lacks the removed fields
	shape, _ := parse(recorded)
	then, _ := parse(converted)
	now, _ := parse(in.Doc)
	if err != nil {
		x.mismatch(e.kind, e, wording.OtherInput)
	}
	switch d := firstDifference("", shape, then, now); {
	case d == nil:
	case x.host().HasCodec(): // the cluster stores the reason as it is
		x.mismatch(e.kind, e, wording.OtherInput)
	default:
		x.mismatch(e.kind, e, "%s: %s was %s, and is now %s",
			wording.OtherInput, cmp.Or(d.pointer, "it"), excerpt(d.then), excerpt(d.now))
	}
}

// recordedInput returns nil if the input cannot be read, now or later.
func (x *Execution) recordedInput(e *Entry) []byte {
	if e.kind == kindCompensation {
		return x.value(e)
	}
	if e.Job == "" && !e.finished && x.dry == nil { // the call waits for a quota
		doc, err := x.host().Read(e.number)
		if err == nil {
			doc, _ = x.host().Unseal(doc)
		}
		return doc
	}
	if e.Job == "" {
		return nil
	}
	read := x.host().ReadInput
	if x.dry != nil {
		read = x.dry.ReadInput
	}
	doc, err := read(e.Job)
	if err != nil {
		x.giveUp(fmt.Errorf("read the input of call %s: %w", e.identity, err))
	}
	return doc
}

// difference is a place at which two documents differ.
type difference struct {
	pointer   string
	then, now any
}

// firstDifference compares two decoded documents at a JSON pointer, but only in the members of objects
// that shape has too. It returns nil if they agree.
func firstDifference(pointer string, shape, then, now any) *difference {
	switch shape := shape.(type) {
	case map[string]any:
		left, isObject := then.(map[string]any)
		if right, ok := now.(map[string]any); ok && isObject {
			for _, name := range slices.Sorted(maps.Keys(shape)) {
				if d := firstDifference(pointer+"/"+name, shape[name], left[name], right[name]); d != nil {
					return d
				}
			}
			return nil
		}
	case []any:
		left, _ := then.([]any)
		if right, _ := now.([]any); len(shape) > 0 && len(left) == len(shape) && len(right) == len(shape) {
			for i, item := range shape {
				if d := firstDifference(pointer+"/"+strconv.Itoa(i), item, left[i], right[i]); d != nil {
					return d
				}
			}
			return nil
		}
	}
	if reflect.DeepEqual(then, now) || (dropZeros(then) && dropZeros(now)) {
		return nil
	}
	return &difference{pointer, then, now}
}

// excerpt returns the start of a decoded value, for a message.
func excerpt(v any) string {
	const maxBytes = 100
	doc, _ := json.Marshal(v) // it came from JSON
	return sdkerr.Clip(string(doc), maxBytes)
}
