package journal

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A rewind cannot take back a message. Its idempotency key does not suffice to send it only once:
// the key expires, and would silently swallow a message that has changed. So the entries of a
// message and of its reply are kept as receipts, until the function has recorded them again. The
// worker compares a message with its receipt, because only it has the codec and the types.

// keepReceipts copies the messages and replies after the first keep entries, which the caller is
// about to truncate. That cannot wait for their deletion, because the function may run before it is
// complete.
func (f function) keepReceipts(h *job.Journal, keep uint64) {
	for n := keep + 1; n <= h.Count; n++ {
		e := f.entry(n)
		if !e.MayBeMessage() {
			continue
		}
		receipt := *e
		if n < h.Count {
			switch reply := f.entry(n + 1); {
			case reply.Kind != job.EntryReply || !reply.Finished():
			case reply.Err == nil:
				f.putReceipt(h, e.ReceiptName(), reply)
			case reply.Rejected(): // the worker sends it again
				receipt.Err = reply.Err
			}
		}
		f.putReceipt(h, e.ReceiptName(), &receipt)
		if e.Value.Blob != nil { // a blob has one owner
			h.Bytes -= e.Value.Size()
			f.j.Bytes -= e.Value.Size()
			e.Value = job.Value{}
			f.put(n, e)
		}
	}
}

// putReceipt stores e as a receipt, and replaces an earlier one of that name. Like takeReceipt and
// dropReceipts, it changes the job's size, so the job must not be counted in its queue's usage.
func (f function) putReceipt(h *job.Journal, name string, e *job.Entry) {
	key := job.KeyReceipt(f.ref, e.Kind, name)
	encoded := e.Encode()
	f.takeReceipt(h, key)
	f.t.Spend(len(encoded) / txn.WriteBytesPerCost)
	f.t.Set(key, encoded)
	h.Messages.Receipts++
	h.Messages.ReceiptBytes += e.Size()
	f.j.Bytes += e.Size()
}

// takeReceipt deletes a receipt with its blob, and returns it or nil.
func (f function) takeReceipt(h *job.Journal, key []byte) *job.Entry {
	b := f.t.Get(key)
	f.t.Spend(txn.KeyCost + len(b)/txn.ReadBytesPerCost)
	if b == nil {
		return nil
	}
	e := job.DecodeEntry(bytes.Clone(b))
	f.t.Del(key)
	f.dropBlob(e.Value)
	h.Messages.Receipts--
	h.Messages.ReceiptBytes -= e.Size()
	f.j.Bytes -= e.Size()
	return e
}

// dropReceipts is called when the function continues with other idempotency keys.
func (f function) dropReceipts(h *job.Journal) {
	if h.Messages.Receipts == 0 {
		return
	}
	var keys [][]byte
	prefix := job.KeyReceipts(f.ref)
	f.t.Ascend(prefix, record.PrefixEnd(prefix), 0, func(k, _ []byte) { keys = append(keys, bytes.Clone(k)) })
	for _, key := range keys {
		f.takeReceipt(h, key)
	}
}

// settleMessage is called before e is appended, and lets it replace its receipt. The wait for a
// reply that has a receipt ends at once, since the request's own record may have expired.
func (f function) settleMessage(h *job.Journal, e *job.Entry) {
	m := &h.Messages
	m.Wait = nil
	if m.Receipts == 0 && !m.Resend {
		return
	}
	message := e
	if e.Kind == job.EntryReply && h.Count > 0 {
		message = f.entry(h.Count)
	}
	if !message.MayBeMessage() {
		return
	}
	f.t.RemoveUsage(f.j)
	kept := f.takeReceipt(h, job.KeyReceipt(f.ref, e.Kind, message.ReceiptName()))
	f.t.AddUsage(f.j)
	m.Resend = m.Resend && m.Receipts > 0
	if kept != nil && e.Kind == job.EntryReply && kept.Request == e.Request {
		e.Value = kept.Value
		e.Child = kept.Child
		e.FinishedMS = f.t.Now
	}
}
