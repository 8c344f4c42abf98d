package replay

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/fanfold/fanfold/dag/wording"
)

// ErrMessageChanged means that a step has sent another message before.
var ErrMessageChanged = errors.New("it has already sent a message with another value or recipient")

// GuardsMessages reports whether the function's messages have checksums, and wait at a quota or a
// full inbox instead of failing.
func (x *Execution) GuardsMessages() bool { return x.strict }

// MayResend reports whether an operator has allowed changed messages to be sent.
func (x *Execution) MayResend() bool { return x.host().Assignment().GetJournal().GetResend() }

// SumOfMessage returns the checksum of a message's encoded description, or 0 if it needs none.
func (x *Execution) SumOfMessage(doc []byte) uint64 {
	if !x.GuardsMessages() {
		return 0
	}
	return max(sumOfInput(x.key.job, doc), 1)
}

// MessageChanged is Hazard for the running step, whose message differs from the one that it has
// sent.
func (x *Execution) MessageChanged() {
	step := x.step.Load()
	if !x.strict {
		x.host().Warn(fmt.Sprintf("step %s has sent another message, so this one may be dropped", step.identity), true)
		return
	}
	x.holdMessage(step.identity)
}

func (x *Execution) holdMessage(step identity) {
	x.Fail(fmt.Errorf("step %s: %w, which stays in effect: "+
		"to send this one too, and each later one that differs from the message at its position, "+
		"run `"+wording.RewindCommand+" %s --from %s:%d --resend`",
		step, ErrMessageChanged, x.key.job, x.host().Assignment().GetStep(), len(x.entries)+1))
}

// predictMessage holds a dry run whose next step would find that its message has changed.
func (x *Execution) predictMessage(step identity, differs func(receipt []byte) bool) {
	if !x.strict || x.dry.ReadReceipt == nil || !x.host().Assignment().GetJournal().GetHasReceipts() || x.MayResend() {
		return
	}
	receipt, err := x.dry.ReadReceipt(step.ReceiptName())
	if err != nil {
		x.giveUp(err)
	}
	if differs(receipt) {
		x.holdMessage(step)
	}
}

// ReceiptName returns the name under which a rewind keeps the message of a step.
func (id identity) ReceiptName() string { return fmt.Sprintf("%s#%d", id.name, id.occurrence) }

// Equals reports whether an input is the recorded one, except for zero fields that its type has
// gained or lost. A replay ignores any added field, but its value may be the reason for a rewind.
func (in *Input) Equals(recorded []byte) bool {
	now, _ := parse(in.Doc)
	if then, _ := parse(recorded); reflect.DeepEqual(then, now) {
		return true
	}
	converted, err := in.Convert(recorded)
	then, _ := parse(converted)
	return err == nil && reflect.DeepEqual(then, now) && sumOfInput("", recorded) == sumOfInput("", in.Doc)
}
