package replay

import (
	"fmt"
	"reflect"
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
			x.mismatch(e.kind, e, "it was recorded with another input")
		}
		x.mismatch(e.kind, e, "it was recorded with another input, which is no longer available")
	}
	if e.kind == kindCompensation || !e.finished { // a task has yet to read it
		x.CheckFields("input of "+e.name, recorded, in.Type)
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
	if err != nil || !agree(shape, then, now) {
		x.mismatch(e.kind, e, "it was recorded with another input")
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

// agree compares two decoded documents, but only in the members of objects that shape has too.
func agree(shape, a, b any) bool {
	switch shape := shape.(type) {
	case map[string]any:
		left, isObject := a.(map[string]any)
		if right, ok := b.(map[string]any); ok && isObject {
			for name, member := range shape {
				if !agree(member, left[name], right[name]) {
					return false
				}
			}
			return true
		}
	case []any:
		left, _ := a.([]any)
		if right, _ := b.([]any); len(shape) > 0 && len(left) == len(shape) && len(right) == len(shape) {
			for i, item := range shape {
				if !agree(item, left[i], right[i]) {
					return false
				}
			}
			return true
		}
	}
	return reflect.DeepEqual(a, b) || (dropZeros(a) && dropZeros(b))
}
