package kernel_test

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/queues"
)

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
