package durable

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// receipt is the recorded result of sending a message.
type receipt struct {
	ID    string          `json:"id,omitempty"` // of the request or job
	To    []byte          `json:"to"`           // a hash of the address
	Value json.RawMessage `json:"value"`
	Start json.RawMessage `json:"start,omitempty"` // the input in sdk.OrStart
	// Options is a hash of the options of a detached job. Release 0.5 recorded none.
	Options []byte `json:"options,omitempty"`
	// Resent counts the earlier messages of this step, each of which has used up a key.
	Resent int `json:"resent,omitempty"`
}

func digest(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:16]
}

// delivery is one attempt of the step that sends a message.
type delivery struct {
	message
	x            *replay.Execution
	address      []byte
	input, start *replay.Input // start may be nil
}

// maxUnrecorded limits how many keys a delivery tries.
const maxUnrecorded = 16

// run sends the message, unless the step has sent it before a rewind.
func (d delivery) run(ctx context.Context) (receipt, error) {
	earlier, rejected, err := earlierReceipt(ctx)
	if err != nil {
		return receipt{}, fmt.Errorf("read what was sent before the rewind: %w", err)
	}
	r := receipt{To: d.address, Value: d.input.Doc}
	if d.start != nil {
		r.Start = d.start.Doc
	}
	doc, err := json.Marshal(r)
	if err != nil {
		return r, err
	}
	r.Options = d.options() // not in the checksum: they may follow the clock from one attempt to the next
	switch {
	case earlier == nil:
	case !rejected && d.repeats(earlier):
		return *earlier, nil
	case rejected || d.x.MayResend():
		r.Resent = earlier.Resent + 1
	default:
		d.x.MessageChanged()
		r.Resent = earlier.Resent
	}
	// A message that was sent and never recorded has no receipt. The cluster compares its checksum.
	sum := d.x.SumOfMessage(doc)
	for range maxUnrecorded {
		q := &apiv1.SendSignalRequest{Name: d.signal, Value: r.Value, Key: r.key(ctx), Request: d.request, Sum: sum}
		if r.ID, err = sdkInternals.Send(ctx, d.to, q, d.timeout); !errors.Is(err, replay.ErrMessageChanged) {
			break
		}
		if !d.x.MayResend() {
			d.x.MessageChanged()
		}
		r.Resent++
	}
	return r, err
}

// differs implements replay.StepOptions.Differs.
func (d delivery) differs(doc []byte) bool {
	earlier, rejected, _ := decodeReceipt(doc) // run reports the error
	return earlier != nil && !rejected && !d.repeats(earlier)
}

func (d delivery) repeats(earlier *receipt) bool {
	sameStart := d.start == nil || d.start.Equals(earlier.Start)
	sameOptions := earlier.Options == nil || bytes.Equal(earlier.Options, d.options())
	return bytes.Equal(earlier.To, d.address) && d.input.Equals(earlier.Value) && sameStart && sameOptions
}

func (d delivery) options() []byte {
	if d.signal != "" {
		return nil
	}
	return digest(string(sdkInternals.JobOptions(d.to)))
}

// key returns the idempotency key of the running step's message.
func (r receipt) key(ctx context.Context) string {
	key := sdk.Key(ctx)
	if r.Resent > 0 {
		key += "/resent/" + strconv.Itoa(r.Resent)
	}
	// With this prefix, the cluster recognizes a repetition even after the recipient has finished.
	return "~step/" + hex.EncodeToString(digest(key))
}

// earlierReceipt returns what the running step has sent before a rewind, or nil. A request that was
// rejected has had no effect.
func earlierReceipt(ctx context.Context) (r *receipt, rejected bool, err error) {
	doc, err := worker.ReadReceipt(ctx)
	if err != nil {
		return nil, false, err
	}
	return decodeReceipt(doc)
}

func decodeReceipt(doc []byte) (r *receipt, rejected bool, err error) {
	var kept struct {
		Rejected bool            `json:"rejected"`
		Sent     json.RawMessage `json:"sent"`
	}
	if err := json.Unmarshal(doc, &kept); err != nil || kept.Sent == nil {
		return nil, false, err
	}
	r = new(receipt)
	if json.Unmarshal(kept.Sent, r) != nil || len(r.To) == 0 { // an ordinary step had this name
		return nil, false, nil
	}
	return r, kept.Rejected, nil
}
