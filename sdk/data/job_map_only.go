package data

import (
	"context"
	"fmt"
	"unsafe"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// NoKey is the key of plain rows, such as those of a [Map]. Output files have only their values.
type NoKey struct{}

// Map declares a job without a shuffle or a reducer, to filter or convert files. The table has the
// emitted rows in input order, with a partition for each split that has any. Combine, Partitions
// and Reuse do not apply to it, and panic. The other rules are those of [MapReduce].
func Map[In, Out any](name string,
	each func(ctx context.Context, in In, emit func(Out)) error, opts ...sdk.WorkflowOption,
) *Reduction[In, NoKey, Out, Out] {
	if each == nil {
		panic("data: Map " + name + " needs a function")
	}
	f := &userFuncs[In, NoKey, Out, Out]{mapper: func(m *mapping, emit func(NoKey, Out), failed *error) recordLoop {
		return newLoop(m, each, func(row Out) { emit(NoKey{}, row) }, failed)
	}}
	return f.declare(f.newProgram(name, kindMap), opts)
}

// writeRows connects m to the mapper, whose rows go straight to w.
func (p *program) writeRows(m *mapping, w *spill.Writer) mapOutput {
	w.SetSchemas(p.keys.Schema, p.values.Schema)
	var encoded []byte
	p.loops.forward(m, func(_, row unsafe.Pointer) (err error) {
		if encoded, err = p.values.Append(encoded[:0], row); err != nil {
			return err
		}
		return w.Add(nil, encoded)
	})
	return writtenRows{}
}

// writtenRows is the mapOutput of a Map, which buffers nothing.
type writtenRows struct{}

func (writtenRows) Finish(w *spill.Writer) (int64, error) {
	err := w.EndBucket()
	return sum(w.Part.Rows), err
}

func (writtenRows) Free() {}

func (writtenRows) Combining() (key []byte, ok bool) { return nil, false }

// collectParts is the last task of a Map, whose runs are the parts of its table.
func (p *program) collectParts(ctx context.Context, runs []run) (Stored, error) {
	if len(runs) == 0 {
		return p.table(nil)
	}
	// The store is not verified, because an earlier attempt may have deleted the marker.
	w := runs[0].Split.Work
	store, err := Open(w.Store)
	if err != nil {
		return Stored{}, err
	}
	skipped, err := gatherSkipped(ctx, store, w, runs, w.Dir+skippedNameOf(runs))
	if err != nil {
		return Stored{}, err
	}
	if err := checkMapped(runs); err != nil {
		return Stored{}, err
	}
	return p.finish(ctx, partsOf(runs, skipped))
}

// skippedNameOf names the file of a Map's bad records after the files that it is made from. Every
// attempt gets the same name, but a restored cluster that has mapped a split itself gets another.
func skippedNameOf(runs []run) string {
	sum := xxhash.New()
	for _, r := range runs {
		_, _ = sum.WriteString(r.Tally.File)
	}
	return fmt.Sprintf("skipped-%016x.jsonl", sum.Sum64())
}

func partsOf(runs []run, skipped recordCounts) []reduceOutput {
	parts := make([]reduceOutput, len(runs))
	for i, r := range runs {
		parts[i] = reduceOutput{Work: r.Split.Work, Part: r.Part, Stats: r.Stats, RowTypes: r.RowTypes}
		parts[i].Work.Skipped = skipped
	}
	return parts
}
