package journal

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// CheckJob compares the journals of a job with their headers, and checks that a suspended function
// will be resumed.
func CheckJob(c *kernel.Checker, j *job.Job) {
	for _, i := range j.Plan.Graph.FunctionSteps() {
		ref := j.Ref(uint32(i))
		h := job.ReadJournal(c.Machine.Stored(), ref)
		tk := &j.Steps[i].Task
		checkEntries(c, ref, h, !tk.State.Ended() && !h.Stopped)
		checkReceipts(c, ref, h)
		if slices.ContainsFunc(h.Gaps, func(n uint64) bool { return n > h.Count || h.Runs(n) }) {
			c.Bad("function %s has the gaps %v, with %d entries and the running calls %v",
				ref, h.Gaps, h.Count, h.Running)
		}
		if (h.Hold != nil || h.Unexpected) && j.State.Ended() {
			c.Bad("function %s has ended, and is still offered to new workers", ref)
		}
		if len(h.Running) > 0 && ((h.Stopped && tk.State == record.TaskWaiting && tk.Seq != 0) || (!h.Stopped && j.State.Ended())) {
			c.Bad("function %s is %s, and its calls are stopped: %v", ref, tk.State, h.Stopped)
		}
		if h.Leftover > 0 && !aboutToAdvance(c, ref) {
			c.Bad("nothing deletes the %d entries that were cut from function %s", h.Leftover, ref)
		}
		if tk.State == record.TaskWaiting && j.State != record.JobPaused {
			checkWait(c, ref, h, tk)
		}
	}
}

func checkEntries(c *kernel.Checker, ref record.TaskRef, h *job.Journal, live bool) {
	var got job.Journal
	disk := c.Machine.Stored()
	disk.Scan(job.KeyEntry(ref, 0), job.KeyReceipts(ref), func(k, v []byte) bool {
		got.Count++
		if !bytes.Equal(k, job.KeyEntry(ref, got.Count)) {
			c.Bad("function %s lacks entry %d", ref, got.Count)
			return false
		}
		e := job.DecodeEntry(v)
		got.Bytes += e.Size()
		if e.Queued != nil {
			got.QueuedBytes += e.Queued.Size()
		}
		switch {
		case got.Count > h.Count && !e.Finished():
		case e.Kind == job.EntryCall && !e.Finished():
			got.Running = append(got.Running, got.Count)
			if e.Queued != nil {
				got.Queued = append(got.Queued, got.Count)
			} else if live {
				checkRunning(c, ref, e)
			}
		case e.Undoable:
			got.Undoable++
		}
		return true
	})
	if got.Count != h.Count+h.Leftover || got.Bytes != h.Bytes || got.Undoable != h.Undoable || !slices.Equal(got.Running, h.Running) ||
		got.QueuedBytes != h.QueuedBytes || !slices.Equal(got.Queued, h.Queued) {
		c.Bad("the entries of function %s add up to %+v, and its header says %+v", ref, got, *h)
	}
}

func checkReceipts(c *kernel.Checker, ref record.TaskRef, h *job.Journal) {
	var count, size uint64
	c.Machine.Stored().Scan(job.KeyReceipts(ref), record.PrefixEnd(job.KeyJournal(ref)), func(_, v []byte) bool {
		count++
		size += job.DecodeEntry(v).Size()
		return true
	})
	if count != h.Messages.Receipts || size != h.Messages.ReceiptBytes {
		c.Bad("function %s has %d receipts with %d bytes, and its header says %+v", ref, count, size, h.Messages)
	}
}

// checkRunning checks that the child job of a running call will still report its end.
func checkRunning(c *kernel.Checker, ref record.TaskRef, e *job.Entry) {
	disk := c.Machine.Stored()
	child := job.ReadJob(disk, e.Child)
	if child == nil || (child.State.Ended() && !job.AwaitsCompensation(disk, child.ID)) {
		c.Bad("function %s still waits for its child job %s, which has ended", ref, e.Child)
	}
}

// checkWait checks that a suspended function waits for something, and has a timer if it needs one.
func checkWait(c *kernel.Checker, ref record.TaskRef, h *job.Journal, tk *job.Task) {
	if h.LacksRoom() || slices.ContainsFunc(h.Awaited, h.Runs) || aboutToAdvance(c, ref) {
		return
	}
	open := false
	for _, n := range h.Awaited {
		if e := job.ReadEntry(c.Machine.Stored(), ref, n); !e.Finished() {
			open = true
			if e.DueMS > 0 && (tk.Due == 0 || tk.Due > e.DueMS) {
				c.Bad("entry %d of function %s is due at %d, and its timer at %d", n, ref, e.DueMS, tk.Due)
			}
		}
	}
	if !open {
		c.Bad("function %s is suspended and waits for nothing", ref)
	}
}

// aboutToAdvance reports whether a timer for the next entry will call Advance.
func aboutToAdvance(c *kernel.Checker, ref record.TaskRef) (yes bool) {
	now := c.Checker.Env.State.NowMS
	c.Machine.Stored().Scan([]byte{record.TagTimer}, record.KeyTimer(now+2, 0, record.TaskRef{}), func(k, _ []byte) bool {
		_, kind, at := record.ParseTimer(k)
		yes = kind == record.TimerChildJobs && at == ref
		return !yes
	})
	return yes
}

// CheckOffers checks that the listed functions know that they are listed.
func CheckOffers(c *kernel.Checker) {
	for k := range c.Machine.Stored().ScanTag(record.TagOffer) {
		list, _, ref := job.ParseOffer(k)
		if h := job.ReadJournal(c.Machine.Stored(), ref); (list == job.OfferHeld && h.Hold == nil) || (list == job.OfferUnexpected && !h.Unexpected) {
			c.Bad("function %s is in the list %c, and its header says %+v", ref, list, *h)
		}
	}
}
