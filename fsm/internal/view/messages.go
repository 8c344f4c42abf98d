package view

import (
	"fmt"
	"io"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// JournalReceipt streams the receipt of a message whose entry a rewind has removed, as the API's
// JournalRef.receipt describes it.
func (v View) JournalReceipt(w io.Writer, id record.JobID, step, name string) (err error) {
	defer record.Catch(&err)
	j, g, i, err := v.function(id, step)
	if err != nil {
		return err
	}
	b := v.Disk.Get(job.KeyReceipt(j.Ref(i), job.EntryStep, name))
	if b == nil {
		_, err = io.WriteString(w, "null")
		return err
	}
	e := job.DecodeEntry(b)
	doc := job.Source{InlineValues: j.InlineValues, R: v.Disk, ID: id, Graph: g}.Value(e.Value)
	head := strings.NewReader(fmt.Sprintf(`{"rejected":%t,"sent":`, e.Err != nil))
	_, err = io.Copy(w, io.MultiReader(head, io.NewSectionReader(doc, 0, doc.Size()), strings.NewReader("}")))
	return err
}

// functionWaits explains a task in RETRY whose message waits at a limit, or that waits after a rewind,
// and reports whether it is one.
func (x *explainer) functionWaits(tk *job.Task) bool {
	if !x.sp.Step.Function() {
		return false
	}
	h := job.ReadJournal(x.v.Disk, x.j.Ref(x.step))
	if len(h.Discarded) > 0 {
		text := fmt.Sprintf("waiting for the compensation of job %s, whose call a rewind has removed", h.Discarded[0])
		x.add(Reason{Why: WhyWaiting, Text: text, Job: h.Discarded[0]})
		return true
	}
	w := h.Messages.Wait
	if w == nil || w.DueMS != tk.Due {
		return false
	}
	x.add(Reason{
		Why: WhyWaiting, Text: "waiting at a limit, in " + w.Reason, Job: w.Inbox,
		SinceMS: x.v.State.Shown(w.SinceMS), UntilMS: x.v.State.Shown(tk.Due),
	})
	return true
}
