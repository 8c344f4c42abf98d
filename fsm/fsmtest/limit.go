package fsmtest

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Partitioned returns the submission of a one-task job with a fairness key, which may be empty.
func Partitioned(t testing.TB, job, partition string, o dag.Options) *fsmpb.Command {
	c := Submit(job, Build(t, "one", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: o}))
	}), `1`)
	if partition != "" {
		c.GetSubmitJob().Options, _ = proto.Marshal(&fsmpb.JobOptions{Partition: partition})
	}
	return c
}

// Sessions returns the IDs of the open sessions.
func (h *Harness) Sessions() (ids []uint64) {
	v := h.M.View()
	defer v.Close()
	all, err := v.Sessions()
	if err != nil {
		h.T.Fatal(err)
	}
	for _, s := range all {
		ids = append(ids, s.ID)
	}
	return ids
}
