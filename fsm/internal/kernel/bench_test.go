package kernel_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The benchmarks apply entries of 500 commands to a machine on disk, as a follower does: no Raft,
// no network. One operation is one task.

func benchMachine(b testing.TB) (*fsm.Machine, func(cmds ...*fsmpb.Command) *txn.Result) {
	m, err := fsm.Open(vfs.Default, b.TempDir(), txn.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { m.Close() })
	index := uint64(0)
	return m, func(cmds ...*fsmpb.Command) *txn.Result {
		data, err := logentry.EncodeEntry(int64(index), cmds)
		if err != nil {
			b.Fatal(err)
		}
		index++
		r, err := m.Apply([]txn.LogEntry{{Index: index, Term: 1, Data: data}})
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

// BenchmarkChains runs chains of ten steps without a backlog, in both orders of a queue.
func BenchmarkChains(b *testing.B) {
	const steps, slots = 10, 64
	for _, startedFirst := range []bool{false, true} {
		b.Run(fmt.Sprint("started-first=", startedFirst), func(b *testing.B) {
			_, apply := benchMachine(b)
			graph := dag.Encode(fsmtest.Chain(b, steps))
			order := &fsmpb.SetQueue{Namespace: "default", Queue: "default", StartedFirst: &startedFirst}
			apply(fsm.FinishUpgrade(fsm.Version), &fsmpb.Command{Kind: &fsmpb.Command_SetQueue{SetQueue: order}})
			apply(fsmtest.OpenWorker("w", slots, "t"))
			b.ResetTimer()
			for i := 0; i < b.N; i += steps * slots {
				for cmds := fsmtest.BenchSubmits(slots, graph); len(cmds) > 0; {
					grants := apply(cmds...).Grants
					cmds = cmds[:0]
					for _, g := range grants {
						cmds = append(cmds, fsmtest.Complete(g, `{"ok":true}`))
					}
				}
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

// BenchmarkFeatures is BenchmarkLifecycle with a backlog, once plain and once with each feature
// that could slow it down. Compare its results only within one run.
func BenchmarkFeatures(b *testing.B) {
	graph := dag.Encode(fsmtest.Chain(b, 1))
	with := func(o func(i int) *fsmpb.JobOptions) func() []*fsmpb.Command {
		i := 0
		return func() []*fsmpb.Command {
			cmds := fsmtest.BenchSubmits(fsmtest.BenchBatch, graph)
			for _, c := range cmds {
				i++
				raw, err := proto.Marshal(o(i))
				if err != nil {
					b.Fatal(err)
				}
				c.GetSubmitJob().Options = raw
			}
			return cmds
		}
	}
	plain := func() []*fsmpb.Command { return fsmtest.BenchSubmits(fsmtest.BenchBatch, graph) }
	partitions := func(n int) func() []*fsmpb.Command {
		return with(func(i int) *fsmpb.JobOptions { return &fsmpb.JobOptions{Partition: fmt.Sprint("tenant-", i%n)} })
	}
	wide := func(kind fsmpb.LimitKind, n uint64, per bool) *fsmpb.Limit {
		l := queueLimit(kind, n, 60_000, per)
		if kind == rateLimit {
			l.Burst = queues.LimitNMax
		}
		return l
	}
	for _, f := range []struct {
		name    string
		limit   *fsmpb.Limit // never reached, so only its bookkeeping is measured
		submits func() []*fsmpb.Command
	}{
		{"plain", nil, plain},
		{"rate", wide(rateLimit, queues.LimitNMax, false), plain},
		{"window", wide(windowLimit, queues.LimitWindowMax, true), partitions(1000)},
		{"concurrency", wide(concurrencyLimit, queues.LimitNMax, false), plain},
		{"priorities", nil, with(func(i int) *fsmpb.JobOptions { return &fsmpb.JobOptions{Priority: uint32(1 + i%10)} })},
		{"partitions=10", nil, partitions(10)},
		{"partitions=1000", nil, partitions(1000)},
		{"partitions=1000,rate", wide(rateLimit, queues.LimitNMax, true), partitions(1000)},
		{"unique", nil, with(func(i int) *fsmpb.JobOptions {
			return &fsmpb.JobOptions{Unique: &fsmpb.Unique{Key: fmt.Sprint("key-", i)}}
		})},
	} {
		b.Run(f.name, func(b *testing.B) {
			_, apply := benchMachine(b)
			if f.limit != nil {
				apply(fsmtest.SetLimitOf(f.limit))
			}
			for range 20 {
				apply(f.submits()...)
			}
			grants := apply(fsmtest.OpenWorker("w", fsmtest.BenchBatch, "t")).Grants
			b.ResetTimer()
			for i := 0; i < b.N; i += fsmtest.BenchBatch {
				b.StopTimer()
				cmds := f.submits()
				b.StartTimer()
				for _, g := range grants {
					cmds = append(cmds, fsmtest.Complete(g, `{"ok":true}`))
				}
				grants = apply(cmds...).Grants
			}
		})
	}
}

// BenchmarkManyPartitions uses 50,000 fairness keys with two tasks each. "refill" grants the first
// task of each key right after a restart, when a lane has only one task in memory, so every grant
// reads from the store. "change" updates a limit that holds back every key, which visits them all.
func BenchmarkManyPartitions(b *testing.B) {
	const partitions = 50_000
	graph := dag.Encode(fsmtest.Chain(b, 1))
	fill := func(b *testing.B, l *fsmpb.Limit) *fsmtest.Harness {
		h := fsmtest.NewHarness(b)
		h.M.Opts.CheckInvariants = false
		if l != nil {
			h.Apply(fsmtest.SetLimitOf(l))
		}
		for from := 0; from < 2*partitions; from += 1000 {
			cmds := fsmtest.BenchSubmits(1000, graph)
			for i, c := range cmds {
				c.GetSubmitJob().Options, _ = proto.Marshal(&fsmpb.JobOptions{Partition: fmt.Sprint("tenant-", (from+i)%partitions)})
			}
			h.Apply(cmds...)
		}
		return h
	}
	b.Run("refill", func(b *testing.B) {
		h := fill(b, nil)
		h.Reopen()
		h.M.Opts.CheckInvariants = false
		b.ResetTimer()
		for i := 0; i < b.N; i += 2000 {
			b.StopTimer()
			c := fsmtest.OpenWorker(fmt.Sprint("w", i), 2000, "t")
			b.StartTimer()
			h.Apply(c)
		}
	})
	b.Run("change", func(b *testing.B) {
		l := queueLimit(rateLimit, 1, 3_600_000, true)
		h := fill(b, l)
		for r := h.Apply(fsmtest.OpenWorker("w", 2000, "t")); len(r.Grants) > 0; {
			var cmds []*fsmpb.Command
			for _, g := range r.Grants {
				cmds = append(cmds, fsmtest.Complete(g, `1`))
			}
			r = h.Apply(cmds...)
		}
		b.ResetTimer()
		changes := max(1, b.N/partitions)
		for range changes {
			h.Apply(fsmtest.SetLimitOf(l))
		}
		b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(changes*partitions), "ns/partition")
	})
}

// BenchmarkManyQueues submits, leases and completes tasks across 10 or 10,000 queues. A worker
// serves up to 250 queues, an entry has 50 tasks, and one operation is one task.
func BenchmarkManyQueues(b *testing.B) {
	for _, queues := range []int{10, 10_000} {
		b.Run(fmt.Sprint("queues=", queues), func(b *testing.B) {
			_, apply := benchMachine(b)
			workers := max(1, queues/250)
			for w := range workers {
				apply(sharing(fmt.Sprint("w", w), uint32(512/workers), w*queues/workers, queues/workers))
			}
			const entry = 50
			graphs := make([][]byte, queues)
			for q := range graphs {
				graphs[q] = dag.Encode(queued(b, fmt.Sprint("queue-", q)))
			}
			next := 0
			var grants []txn.Grant
			turn := func() {
				var cmds []*fsmpb.Command
				for range entry {
					next = (next + 7919) % queues
					cmds = append(cmds, fsmtest.BenchSubmits(1, graphs[next])...)
				}
				for _, g := range grants {
					cmds = append(cmds, fsmtest.Complete(g, `{"ok":true}`))
				}
				grants = apply(cmds...).Grants
			}
			for range queues/entry + 1 {
				turn()
			}
			b.ResetTimer()
			for i := 0; i < b.N; i += entry {
				turn()
			}
			if len(grants) != entry {
				b.Fatalf("%d grants in an entry of %d tasks", len(grants), entry)
			}
		})
	}
}

// queued returns a graph of one task in the given queue.
func queued(t testing.TB, queue string) *dag.Graph {
	return fsmtest.Build(t, "one", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Queue: queue}}))
	})
}
