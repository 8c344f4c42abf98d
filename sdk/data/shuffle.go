package data

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
)

// share is the input of a reduce task: some buckets of all runs.
type share struct {
	Work work `json:"work"`
	From int  `json:"from"`
	To   int  `json:"to"` // not included
	Runs kept `json:"runs"`
	// The rest is for the job's statistics.
	N       int      `json:"n,omitempty"`
	Records int64    `json:"records,omitempty"`
	Bytes   int64    `json:"bytes,omitempty"`
	Mapped  Counters `json:"mapped,omitzero"` // of all map tasks; only the first share has them
}

const (
	shareMin = 256 << 10
	shareMax = 32 << 20
)

// share deals the buckets out: together where they are small, for a task has a price.
func (p *program[In, K, V, Out]) share(ctx context.Context, runs []run) ([]share, error) {
	if len(runs) == 0 {
		return nil, nil
	}
	w := runs[0].Split.Work
	store, err := w.open(ctx)
	if err != nil {
		return nil, err
	}
	if w.Skipped, err = gatherSkipped(ctx, store, w, runs); err != nil {
		return nil, err
	}
	list := keeper{name: w.temporary("runs-%x", sdk.Fence(ctx))}
	var mapped Counters
	for i := range runs {
		mapped.Add(countersOf(runs[i].Stats))
		runs[i].Stats = nil // reducers do not need them
	}
	if len(mapped.User) > maxCounters {
		return nil, errTooManyCounters
	}
	doc, err := list.keep(runs)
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
	enough := max(shareMin, min(shareMax, total/8))
	var shares []share
	from, size := 0, int64(0)
	for bucket := range sizes {
		size += sizes[bucket]
		full := size >= enough
		if p.partitions > 0 {
			full = (bucket+1)*p.partitions >= (len(shares)+1)*len(sizes)
		}
		if full || p.stream != nil || bucket == len(sizes)-1 {
			shares = append(shares, share{Work: w, From: from, To: bucket + 1, Runs: doc,
				N: len(shares), Records: sum(records[from : bucket+1]), Bytes: size})
			from, size = bucket+1, 0
		}
	}
	shares[0].Mapped = mapped
	return shares, nil
}
