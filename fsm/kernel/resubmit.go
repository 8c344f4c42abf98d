package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Support for submissions that the state machine keeps and repeats later.

// SubmittedInput returns the input of a submission as a document, whether it is inline or a blob.
func (t *Tx) SubmittedInput(c *fsmpb.SubmitJob) (doc []byte, ok bool) {
	v, r := t.CheckValue(c.Input, record.JobID(c.Job))
	if r != nil {
		return nil, false
	}
	if v.Blob == nil {
		return v.Inline, true
	}
	doc, err := readAll(source{r: t, did: &t.M.Did}.value(v))
	t.Spend(len(doc) / ReadPerCost)
	return doc, err == nil
}

// Resubmit submits a job for the cluster itself. c's input is inline, and may exceed InlineMax.
func (t *Tx) Resubmit(c *fsmpb.SubmitJob) Answer {
	if doc := c.Input.GetInline(); len(doc) > InlineMax {
		var r *Refusal
		if c.Input, r = t.upload(record.JobID(c.Job), doc); r != nil {
			return Answer{Refusal: r}
		}
	}
	return SubmitJob(t, c, OfCluster)
}
