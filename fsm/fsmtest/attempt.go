package fsmtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/view"
)

// OneStep returns a graph with the single step "s", which runs task "t" with the given options.
func OneStep(t testing.TB, o dag.Options) *dag.Graph {
	t.Helper()
	b := dag.NewBuilder("one")
	b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: o}))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// AttemptText returns one line for each attempt of a job. It reads them in pages of n.
func (h *Harness) AttemptText(id record.JobID, n int) string {
	h.T.Helper()
	v := h.M.View()
	defer v.Close()
	var b strings.Builder
	var after view.AttemptToken
	for {
		all, next, err := v.Attempts(id, view.AttemptFilter{}, after, n)
		if err != nil {
			h.T.Fatal(err)
		}
		for _, a := range all {
			fmt.Fprintf(&b, "%s/%d #%d %s by %q of %d, %d ms", a.Step, a.Ref.Shard, a.Number, a.Why, a.Worker, a.Session, max(0, a.EndedMS-a.BeganMS))
			if a.Error != nil {
				fmt.Fprintf(&b, ": %s: %s", a.Error.Type, a.Error.Message)
			}
			b.WriteByte('\n')
		}
		if next.Ref.Job.IsZero() {
			return b.String()
		}
		after = next
	}
}

// Count returns the number of stored keys that start with tag.
func (h *Harness) Count(tag byte) (n int) {
	h.M.Disk.Scan([]byte{tag}, []byte{tag + 1}, func(_, _ []byte) bool { n++; return true })
	return n
}
