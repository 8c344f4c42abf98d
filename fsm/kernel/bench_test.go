package kernel_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/entry"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// The benchmarks apply entries of 500 commands to a machine on disk, as a follower does: no Raft, no
// network. One operation is one task.

func benchMachine(b testing.TB) (*fsm.Machine, func(cmds ...*fsmpb.Command) *kernel.Result) {
	m, err := fsm.Open(vfs.Default, b.TempDir(), kernel.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { m.Close() })
	index := uint64(0)
	return m, func(cmds ...*fsmpb.Command) *kernel.Result {
		data, err := entry.EncodeEntry(int64(index), cmds)
		if err != nil {
			b.Fatal(err)
		}
		index++
		r, err := m.Apply([]kernel.LogEntry{{Index: index, Term: 1, Data: data}})
		if err != nil {
			b.Fatal(err)
		}
		return r[0]
	}
}

func BenchmarkSubmit(b *testing.B) {
	_, apply := benchMachine(b)
	graph := dag.Encode(fsmtest.Chain(b, 1))
	for i := 0; i < b.N; i += fsmtest.BenchBatch {
		apply(fsmtest.BenchSubmits(fsmtest.BenchBatch, graph)...)
	}
}

// BenchmarkLifecycle submits, leases and completes tasks, with and without a backlog.
func BenchmarkLifecycle(b *testing.B) {
	for _, backlog := range []int{0, 100_000} {
		b.Run(fmt.Sprint("backlog=", backlog), func(b *testing.B) {
			_, apply := benchMachine(b)
			graph := dag.Encode(fsmtest.Chain(b, 1))
			for i := 0; i < backlog; i += fsmtest.BenchBatch {
				apply(fsmtest.BenchSubmits(fsmtest.BenchBatch, graph)...)
			}
			grants := apply(fsmtest.OpenWorker("w", fsmtest.BenchBatch, "t")).Grants
			b.ResetTimer()
			for i := 0; i < b.N; i += fsmtest.BenchBatch {
				cmds := fsmtest.BenchSubmits(fsmtest.BenchBatch, graph)
				for _, g := range grants {
					cmds = append(cmds, fsmtest.Complete(g, `{"ok":true}`))
				}
				grants = apply(cmds...).Grants
			}
		})
	}
}

// BenchmarkMap completes the items of a map over a million items, whose results are folded as they
// arrive.
func BenchmarkMap(b *testing.B) {
	_, apply := benchMachine(b)
	grants := apply(fsmtest.OpenWorker("w", fsmtest.BenchBatch, "t", "sum")).Grants
	next := 0
	b.ResetTimer()
	for n := 0; n < b.N; n += len(grants) {
		var cmds []*fsmpb.Command
		for _, g := range grants {
			cmds = append(cmds, fsmtest.Complete(g, `1`))
		}
		if len(grants) < fsmtest.BenchBatch/2 {
			b.StopTimer()
			up, v := fsmtest.Upload(fmt.Sprint("doc", next), []byte("["+strings.Repeat("1,", 999_999)+"1]"))
			c := fsmtest.Submit(fmt.Sprint("map", next), fsmtest.MapFold(b, 16, dag.Options{}), "")
			c.GetSubmitJob().Input = v
			for _, u := range up {
				apply(u)
			}
			cmds = append(cmds, c)
			next++
			b.StartTimer()
		}
		grants = apply(cmds...).Grants
	}
}
