package dashboard

import (
	"context"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// journalPage is how many entries of a function's journal the job page shows at once.
const journalPage = 100

// treeSource reads the jobs and journals for one refresh of a job page.
type treeSource struct {
	d         *dashboard
	ctx       context.Context
	namespace string
}

func (s treeSource) Job(id string) (*jobdetail.Trace, error) {
	return s.d.traceJob(s.ctx, id, s.namespace)
}

func (s treeSource) Journal(id, step string, entry uint64) (*apiv1.ListJournalResponse, error) {
	q := &apiv1.ListJournalRequest{Id: id, Namespace: s.namespace, Step: step, Tail: true, PageSize: journalPage, Consistency: stale, WithCurrent: true}
	last, err := call(s.ctx, s.d.api.ListJournal, q)
	if err != nil || entry == 0 || len(last.GetEntries()) == 0 || entry >= last.GetEntries()[0].GetNumber() {
		return last, err
	}
	q.Tail, q.WithCurrent, q.After = false, false, (entry-1)/journalPage*journalPage
	if page, err := call(s.ctx, s.d.api.ListJournal, q); err != nil || q.After+uint64(len(page.GetEntries())) >= entry {
		return page, err
	}
	q.After = entry - 1 // large values have ended the page early
	return call(s.ctx, s.d.api.ListJournal, q)
}

// entryValues returns the input and the result of a journal entry, as far as it has them.
func (d *dashboard) entryValues(ctx context.Context, n *jobtree.Node) (v jobValues) {
	if n.Child != nil {
		v.Input = d.jobValues(ctx, n.Child).Input
	}
	if n.Entry.GetSize() == 0 {
		return v
	}
	recorded, _ := d.read(ctx, &apiv1.ReadValueRequest{ // optional: the function may have continued as new
		Id: n.Job.GetId(), Namespace: n.Job.GetNamespace(),
		What: &apiv1.ReadValueRequest_Journal{Journal: &apiv1.JournalRef{Step: n.Parent.Step.GetName(), Number: n.Entry.GetNumber()}},
	}, maxValueBytes)
	if kind := n.Entry.GetKind(); kind == "compensation" || kind == "input" {
		v.Input = recorded
	} else {
		v.Result = recorded
	}
	return v
}
