package job

import (
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Messages is what a journal's header has about the signals, requests and submissions that its
// function sends. It is zero before meta.VersionMessages.
type Messages struct {
	Receipts     uint64 // the number of records under KeyReceipts
	ReceiptBytes uint64 // the sum of their Size, which counts in the size of the job
	Resend       bool   // the latest rewind allows changed messages to be sent

	Wait   *MessageWait // nil unless a message has met a limit since the last entry
	Excess record.JobID // the latest job that a message has started beyond a quota
}

// MessageWait describes a message that waits at a quota or a full inbox.
type MessageWait struct {
	Reason  string
	Inbox   record.JobID // the job whose inbox is full; zero for other limits
	SinceMS int64
	DueMS   int64 // of the next try
}

func (m *Messages) encode(e *record.Encoder) {
	e.Uint(m.Receipts)
	e.Uint(m.ReceiptBytes)
	e.Bool(m.Resend)
	e.Raw(m.Excess[:])
	e.Bool(m.Wait != nil)
	if w := m.Wait; w != nil {
		e.Str(w.Reason)
		e.Int(w.SinceMS)
		e.Int(w.DueMS)
		e.Raw(w.Inbox[:])
	}
}

func decodeMessages(d *record.Decoder) Messages {
	m := Messages{Receipts: d.Uint(), ReceiptBytes: d.Uint(), Resend: d.Bool()}
	copy(m.Excess[:], d.Raw(len(m.Excess)))
	if d.Bool() {
		m.Wait = &MessageWait{Reason: d.Str(), SinceMS: d.Int(), DueMS: d.Int()}
		copy(m.Wait.Inbox[:], d.Raw(len(m.Wait.Inbox)))
	}
	return m
}

func (m *Messages) addTo(x *Excerpt) {
	x.HasReceipts = m.Receipts > 0
	x.Resend = m.Resend
	x.MessageWaited = m.Wait != nil
}

// MessageKeyPrefix starts the idempotency keys that the SDK derives for messages.
const MessageKeyPrefix = "~step/"

// MayBeMessage reports whether an entry may record a message that its job has sent. It judges by
// the entry's name, because a codec can hide the value. An ordinary step with such a name gets a
// receipt too, which is harmless: its worker never reads it.
func (x *Entry) MayBeMessage() bool {
	verb, _, _ := strings.Cut(x.Name, " ")
	succeededHere := x.Kind == EntryStep && x.Err == nil && !x.Copied
	return succeededHere && (verb == "send" || verb == "request" || verb == "start")
}

// Rejected reports whether the request of an EntryReply was rejected or never consumed. After its
// other errors, it may have had its effect.
func (x *Entry) Rejected() bool {
	switch x.Err.GetType() {
	case ErrorWaitTimeout, "fanfold.NoReply", "fanfold.ReplyExpired":
		return false
	}
	return x.Err != nil
}

// ReceiptName returns the name of the receipt for the entry of a message.
func (x *Entry) ReceiptName() string { return x.Name + "#" + strconv.FormatUint(x.Occurrence, 10) }

// KeyReceipts returns the prefix of a journal's receipts, which follow its entries.
func KeyReceipts(step record.TaskRef) []byte { return append(KeyJournal(step), 'r') }

// KeyReceipt returns the key of the receipt for a message (EntryStep) or for its reply
// (EntryReply).
func KeyReceipt(step record.TaskRef, kind EntryKind, name string) []byte {
	return append(append(KeyReceipts(step), byte(kind)), name...)
}
