package data

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// A strict job must know the notices of all tables upstream. They cannot travel in its input (see
// withoutNotices), so each table has them in a file. Even a table without notices has that file,
// which tells it from one whose notices are unknown.

const (
	lineageFile     = "notices"
	maxLineageBytes = 1 << 20
)

// lineage is the content of that file.
type lineage struct {
	// Upstream is written by the plan task, and has the Notices of the tables that the job reads.
	Upstream []string `json:"upstream,omitempty"`
	// Notices are written by the last task. They are those and the job's own, unless it accepts them.
	Notices  []string `json:"notices,omitempty"`
	Finished bool     `json:"finished,omitempty"`
}

var (
	unknownLineage = mapreduce.Input.Label("unchecked",
		"the notices of a table are unknown, as it is partial, unreadable or from an older release: compute it again")
	missingSplits = mapreduce.Input.Label("incomplete", "Tolerate or Need has left out splits of the input")
)

// splitCounts shows whether all input was mapped and checked. Release 0.6 drops it, so it is zero
// after a task on a worker that finds fewer notices.
type splitCounts struct {
	Planned int `json:"planned"`
	Mapped  int `json:"mapped,omitempty"`
}

func countSplits(runs []run) splitCounts {
	counts := splitCounts{Mapped: len(runs)}
	for i := range runs {
		if counts.Planned = runs[i].Split.Work.Splits.Planned; counts.Planned == 0 {
			return splitCounts{}
		}
	}
	return counts
}

func gapsOf(runs []run) (gaps mapreduce.Gaps) {
	for i := range runs {
		if stats := runs[i].Stats; stats != nil {
			gaps.Add(stats.Gaps)
		}
	}
	return gaps
}

// readLineage returns the zero value if there is no file.
func readLineage(ctx context.Context, address, dir string) (l lineage, _ error) {
	blobs, err := Open(address)
	if err != nil {
		return l, err
	}
	file, err := blobs.Read(ctx, dir+lineageFile, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	} else if err != nil {
		return l, err
	}
	defer file.Close()
	doc, err := io.ReadAll(io.LimitReader(file, maxLineageBytes))
	if err == nil && json.Unmarshal(doc, &l) != nil {
		l = lineage{Upstream: []string{unknownLineage}}
	}
	return l, err
}

func (w workspace) writeLineage(ctx context.Context, l lineage) error {
	blobs, err := Open(w.Store)
	if err != nil {
		return err
	}
	doc, _ := json.Marshal(l) // it has only strings
	if err := store.WriteFile(ctx, blobs, w.Dir+lineageFile, doc, true); err != nil {
		return fmt.Errorf("write to the store %s: %w", w.Store, err)
	}
	return nil
}

// upstreamNotices returns the notices of the tables in a source and its parameters.
func (p *program) upstreamNotices(ctx context.Context, source sourceSpec) ([]string, error) {
	var tables []Stored
	jsontype.Visit(source, func(t Stored) {
		if t.Dir != "" { // otherwise its job had neither input nor notices
			tables = append(tables, t)
		}
	})
	found := make([][]string, len(tables))
	err := store.Concurrently(len(tables), func(i int) error {
		l, err := readLineage(ctx, tables[i].Store, tables[i].Dir)
		needed := p.strict || slices.ContainsFunc(source.Inputs, func(in Input) bool {
			return in.Table != nil && in.Table.Dir == tables[i].Dir && len(in.Table.Parts) > 0
		})
		if err != nil && needed { // a job may never read the table in a parameter
			return tables[i].unreadable(err)
		}
		found[i] = l.Notices
		if !l.Finished {
			found[i] = append(found[i], unknownLineage)
		}
		return nil
	})
	var all Counters // it removes repetitions, and has a limit
	for _, text := range slices.Concat(found...) {
		all.Add(Counters{Noticed: map[string]int64{text: 0}})
	}
	return doubtsOf(all), err
}

// lineageOf returns the lineage of a finished job, still with the notices that it accepts.
func (p *program) lineageOf(ctx context.Context, made []reduceOutput, total Counters) (lineage, error) {
	w := made[0].Work
	planned, err := readLineage(ctx, w.Store, w.Dir)
	if err != nil {
		return lineage{}, fmt.Errorf("read the store %s: %w", w.Store, err)
	}
	own := w.Gaps.AppendTo(doubtsOf(total))
	if w.Splits.Mapped < w.Splits.Planned {
		own = append(own, missingSplits)
	}
	if slices.ContainsFunc(made, func(r reduceOutput) bool { return r.Work.Splits.Planned == 0 }) {
		own = append(own, unknownLineage)
	}
	l := lineage{Upstream: planned.Upstream, Notices: slices.Clone(planned.Upstream), Finished: true}
	for _, text := range own {
		l.Notices = append(l.Notices, mapreduce.Attribute(p.name, text))
	}
	return l, nil
}

// finishLineage stores the notices of a job's table, or fails a strict job for them.
func (p *program) finishLineage(ctx context.Context, made []reduceOutput, total Counters) error {
	l, err := p.lineageOf(ctx, made, total)
	if err != nil {
		return err
	}
	if err := p.rejectNotices(ctx, l.Notices); err != nil {
		return err
	}
	l.Notices = slices.DeleteFunc(l.Notices, p.accepts)
	return made[0].Work.writeLineage(ctx, l)
}
