package webhooks

import (
	"crypto/sha256"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	// ReceiptKeepMS is how long a message's delivery ID is remembered: 7 days, which is longer than
	// the senders of all three signature schemes keep retrying.
	ReceiptKeepMS = 7 * 24 * 3_600_000
	// receiptsMax limits the delivery IDs that one source remembers. Beyond it, messages are
	// rejected.
	receiptsMax = 10_000_000
)

// ReceiveWebhook turns a message into a job or a signal. A node proposes it for POST
// /hooks/{namespace}/{source}, after verifying the signature. If the delivery ID was seen within 7
// days, it only counts a duplicate and returns Existing with the original job.
//
// Refusals: NOT_FOUND, WEBHOOK_PAUSED, INVALID, TOO_LARGE, and those of SubmitJob. Quotas and
// drained queues apply, but with extra headroom.
func ReceiveWebhook(t *txn.Tx, c *fsmpb.ReceiveWebhook) txn.Answer {
	s := loadSource(t, c.Namespace, c.Source)
	switch {
	case s == nil:
		return txn.Answer{Refusal: noSource(c.Namespace, c.Source)}
	case s.paused:
		return txn.Reject(refusal.CodeWebhookPaused, "the webhook source %q is paused: send again later", s.name)
	case !refusal.ValidName(c.Delivery):
		return txn.Reject(refusal.CodeInvalid, "a delivery id must be 1 to 255 bytes, without control characters")
	}
	if c.Bare != (s.signal != "") {
		return txn.Reject(refusal.CodeWebhookPaused, "the webhook source %q was changed a moment ago: send again", s.name)
	}
	if s.signal != "" {
		return sendAsSignal(t, s, c)
	}
	hash := receiptHash(c)
	if b := t.Get(keyReceipt(hash)); b != nil {
		s.duplicates++
		setSource(t, s)
		return txn.Answer{Job: decodeReceipt(b).job, Existing: true}
	}
	if s.receipts >= receiptsMax {
		return txn.Reject(refusal.CodeTooLarge,
			"the webhook source %q has stored %d message ids, the maximum: send again later", s.name, receiptsMax)
	}
	from := txn.FromCaller
	if t.Since(meta.VersionWebhookHeadroom) {
		from = txn.FromWebhook
	}
	a := submit.SubmitJob(t, &fsmpb.SubmitJob{
		Job: c.Job, Namespace: s.namespace, Graph: t.MustGet(record.KeyGraph(s.graph)), Input: c.Input,
		RetainMs: s.retainMS, Options: s.options,
	}, from)
	if a.Refusal != nil {
		return a
	}
	r := receipt{job: a.Job, expires: t.Now + ReceiptKeepMS, source: s.id, namespace: s.namespace, name: s.name}
	t.Set(keyReceipt(hash), r.encode())
	t.SetTimer(r.expires, record.TimerReceipt, record.TaskRef{Job: hash})
	s.received++
	s.receipts++
	s.lastMS = t.Now
	setSource(t, s)
	return a
}

// sendAsSignal sends a message as a signal for the subject that it contains. If the source has a
// graph, the signal goes to the job whose unique key is that subject, and starts the job if
// necessary. The delivery ID becomes the signal's deduplication key, which is kept as long as a
// receipt.
func sendAsSignal(t *txn.Tx, s *hookSource, c *fsmpb.ReceiveWebhook) txn.Answer {
	doc := c.Input.GetInline()
	if c.Input.GetBlob() != nil || len(doc) > job.MaxInline {
		return txn.Reject(refusal.CodeTooLarge, "this source turns messages into signals, which are limited to %d bytes", job.MaxInline)
	}
	subject := dag.PartitionOf(doc, s.subjectPointer)
	t.Spend(len(doc) / txn.WriteBytesPerCost)
	if subject == "" {
		return txn.Reject(refusal.CodeInvalid,
			"the message has no string or number at %s, where the source %q expects the signal's subject",
			s.subjectPointer, s.name)
	}
	signal := &fsmpb.SendSignal{Namespace: s.namespace, Name: s.signal, Subject: subject, Value: doc, Key: c.Delivery, By: s.name}
	if s.makesJobs() {
		o, err := job.ParseOptions(s.options)
		record.Must(err)
		o = proto.Clone(o).(*fsmpb.JobOptions)
		o.Unique = &fsmpb.Unique{Key: subject}
		options, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
		record.Must(err)
		signal.Subject = ""
		signal.Start = &fsmpb.SubmitJob{
			Job: c.Job, Namespace: s.namespace, Graph: t.MustGet(record.KeyGraph(s.graph)), Input: c.Input,
			RetainMs: s.retainMS, Options: options,
		}
	}
	a := signals.SendMessage(t, signal)
	switch {
	case a.Refusal != nil:
		return a
	case a.Existing:
		s.duplicates++
	default:
		s.received++
		s.lastMS = t.Now
	}
	setSource(t, s)
	return a
}

// receiptHash identifies a message. It uses the source's name rather than its ID, so a source that
// is deleted and recreated still recognizes duplicates.
func receiptHash(c *fsmpb.ReceiveWebhook) record.JobID {
	sum := sha256.Sum256([]byte(c.Namespace + "\x00" + c.Source + "\x00" + c.Delivery))
	return record.JobID(sum[:16])
}

// receipt records that a message has become a job.
type receipt struct {
	job             record.JobID
	expires         int64
	source          uint64 // ID of the source that counts this receipt
	namespace, name string
}

func (r receipt) encode() []byte {
	e := record.NewEncoder(64)
	e.Raw(r.job[:])
	e.Int(r.expires)
	e.Uint(r.source)
	e.Str(r.namespace)
	e.Str(r.name)
	return e
}

func decodeReceipt(b []byte) receipt {
	d := record.NewDecoder("webhook receipt", b)
	var r receipt
	copy(r.job[:], d.Raw(len(r.job)))
	r.expires = d.Int()
	r.source = d.Uint()
	r.namespace = d.Str()
	r.name = d.Str()
	d.End()
	return r
}

// FireReceipt deletes an expired receipt.
func FireReceipt(t *txn.Tx, hash record.JobID) {
	r := decodeReceipt(t.MustGet(keyReceipt(hash)))
	t.Del(keyReceipt(hash))
	if s := loadSource(t, r.namespace, r.name); s != nil && s.id == r.source {
		s.receipts--
		setSource(t, s)
	}
}
