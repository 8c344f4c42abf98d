package replay

import (
	"fmt"
	"reflect"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// CheckFields looks for a renamed field in a stored document, which what names. A dry run reports it.
// A real run gets an error that must hold the job, but only if the document is fromGo: other senders
// add and omit members all the time.
func (x *Execution) CheckFields(what string, doc []byte, t reflect.Type, fromGo bool) error {
	isDry := x.dry != nil
	if t == nil || (!isDry && !(fromGo && x.strict)) {
		return nil
	}
	rename := jsontype.FindRename(doc, t, isDry)
	if rename == nil {
		return nil
	}
	err := fmt.Errorf("the recorded %s %s", what, rename.Describe(!isDry && x.host().HasCodec()))
	if isDry {
		x.dry.Loss.CompareAndSwap(nil, &HeldError{x.reached.Load(), err})
		return nil
	}
	return err
}

// CheckResult makes a dry run check a call that may have finished long before the function reads its result.
func (x *Execution) CheckResult(call *Entry, t reflect.Type) {
	if x.dry != nil && call.value != nil {
		_ = x.CheckFields("result of "+call.name, call.value, t, false)
	}
}

// CallsGo reports whether a call is known to run a Go handler, because this worker has one for it.
func (x *Execution) CallsGo(call *Entry) bool { return x.dry == nil && x.host().HasTask(call.name) }
