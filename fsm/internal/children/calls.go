package children

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The calls of a durable function are child jobs too. Package journal decides when they start and
// takes their outcomes; these methods give it the rules that all children share.

// CreateCall creates the child job of a call, with the options o.
func CreateCall(
	t *txn.Tx, j *job.Job, at record.TaskRef, id record.JobID, graph, input []byte, o *fsmpb.JobOptions,
) error {
	o.Parent, o.ParentStep, o.ParentItem, o.Depth = j.ID[:], at.Step, at.Shard, j.Opts.Depth+1
	if o.Depth > depthMax {
		return fmt.Errorf("child jobs are nested %d deep, the maximum: use a loop instead of recursion", depthMax)
	}
	t.Set(record.KeyChild(at), id[:]) // store the link first, because the child may end as soon as it starts
	err := submit.SubmitDerived(t, j, id, graph, input, o)
	if err != nil {
		t.Del(record.KeyChild(at))
	}
	return err
}

// Confine rejects a graph that uses a queue outside a token's scope, and otherwise returns it with
// its queues filled in.
func Confine(t *txn.Tx, namespace string, graph []byte, scope []string) ([]byte, error) {
	return applyScope(t, namespace, graph, scope)
}

// CauseOf returns the error that ended a job that has failed or was canceled.
func CauseOf(t *txn.Tx, c *job.Job) *fsmpb.Error { return rootCause(t, c) }

// WriteOffCall records in the link to a call's child that the function has handled its failure. A
// nil cause removes that record.
func WriteOffCall(t *txn.Tx, at record.TaskRef, cause *fsmpb.Error) {
	link := t.Get(record.KeyChild(at))
	if link == nil {
		return
	}
	link = slices.Clone(link[:len(record.JobID{})])
	if cause != nil {
		Dismiss(t, at)
		e := record.NewEncoder(8 + len(cause.Type))
		e.Str(cause.Type)
		e.Str("") // the journal has the message
		link = append(link, e...)
	}
	t.Set(record.KeyChild(at), link)
}
