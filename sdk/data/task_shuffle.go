package data

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
)

// reduceInput is the input of a reduce task: the buckets [From, To) of all runs.
type reduceInput struct {
	Work workspace   `json:"work"`
	From int         `json:"from"`
	To   int         `json:"to"`
	Runs storedValue `json:"runs"`
	// The rest is for the job's statistics.
	N       int   `json:"n,omitempty"`
	Records int64 `json:"records,omitempty"`
	Bytes   int64 `json:"bytes,omitempty"`
	// Mapped holds the totals of all map tasks. Only the first partition has them.
	Mapped Counters `json:"mapped,omitzero"`
}

const (
	minPartitionBytes = 256 << 10
	maxPartitionBytes = 32 << 20
)

// shuffle is the task between the map and reduce phases. It assigns consecutive buckets to reduce
// tasks, and groups small buckets together because each task has an overhead.
func (p *program) shuffle(ctx context.Context, runs []run) ([]reduceInput, error) {
	if len(runs) == 0 {
		return nil, nil
	}
	w := runs[0].Split.Work
	store, err := w.open(ctx)
	if err != nil {
		return nil, err
	}
	if w.Skipped, err = gatherSkipped(ctx, store, w, runs, fmt.Sprintf("%sskipped-%x.jsonl", w.Dir, sdk.Fence(ctx))); err != nil {
		return nil, err
	}
	if err := checkMapped(runs); err != nil {
		return nil, err
	}
	list := valueWriter{name: w.temporary("runs-%x", sdk.Fence(ctx))}
	var gaps map[string]string
	var mapped Counters
	for i := range runs {
		if err := addCounters(&mapped, countersOf(runs[i].Stats)); err != nil {
			return nil, err
		}
		if stats := runs[i].Stats; stats != nil && len(stats.Gaps) > 0 {
			gaps = stats.Gaps
		}
		runs[i].Stats = nil // reducers do not need them
		runs[i].Dropped = nil
	}
	doc, err := list.add(runs)
	if err == nil {
		err = list.write(ctx, store)
	}
	if err != nil {
		return nil, err
	}
	sizes, records := make([]int64, w.Buckets), make([]int64, w.Buckets)
	var total int64
	reused := 0
	for _, r := range runs {
		if r.Reused {
			reused++
		}
		for bucket, size := range r.Part.Sizes {
			sizes[bucket] += size
			records[bucket] += r.records()[bucket]
			total += size
		}
	}
	if p.reuse != nil {
		sdk.Log(ctx).Info("mapped", "splits", len(runs), "taken from earlier jobs", reused)
	}
	enough := max(minPartitionBytes, min(maxPartitionBytes, total/8))
	var shares []reduceInput
	from, size := 0, int64(0)
	for bucket := range sizes {
		size += sizes[bucket]
		full := size >= enough
		if p.partitions > 0 {
			full = (bucket+1)*p.partitions >= (len(shares)+1)*len(sizes)
		}
		if full || p.stream != nil || bucket == len(sizes)-1 {
			shares = append(shares, reduceInput{Work: w, From: from, To: bucket + 1, Runs: doc,
				N: len(shares), Records: sum(records[from : bucket+1]), Bytes: size})
			from, size = bucket+1, 0
		}
	}
	shares[0].Work.Gaps = gaps
	shares[0].Mapped = mapped
	return shares, nil
}

// eachRun decodes the runs one at a time, because thousands of them take tens of megabytes. It may
// start over at 0.
func eachRun[T any](ctx context.Context, store Store, runs storedValue, visit func(n int, run *T) error) error {
	return runs.stream(ctx, store, func(from io.Reader) error {
		list := json.NewDecoder(from)
		_, err := list.Token()
		for n := 0; err == nil && list.More(); n++ {
			var run T
			if err = list.Decode(&run); err == nil {
				err = visit(n, &run)
			}
		}
		if err == nil {
			_, err = list.Token()
		}
		return err
	})
}

// extents returns the partition's buckets in each run, and the runs' types by file name.
func (s *reduceInput) extents(
	ctx context.Context, store Store,
) (all []extent, types map[string]codec.RowTypes, _ error) {
	type typedRun struct {
		Part Part
		codec.RowTypes
	}
	types = map[string]codec.RowTypes{}
	err := eachRun(ctx, store, s.Runs, func(n int, r *typedRun) error {
		if min(len(r.Part.Sizes), len(r.Part.Rows)) < s.To {
			return fmt.Errorf("%s has fewer than %d buckets", r.Part.Name, s.To)
		}
		all = append(all[:n], extentOf(&r.Part, s.From, s.To))
		types[r.Part.Name] = r.RowTypes
		return nil
	})
	return all, types, err
}

// run returns the whole description of one run.
func (s *reduceInput) run(ctx context.Context, store Store, wanted int) (found run, _ error) {
	err := eachRun(ctx, store, s.Runs, func(n int, doc *json.RawMessage) error {
		if n != wanted {
			return nil
		}
		found = run{}
		return json.Unmarshal(*doc, &found)
	})
	return found, err
}
