package data

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"math/bits"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/text"
)

// work is what each task of a MapReduce knows: where its files are, and how keys are spread.
type work struct {
	Store   string     `json:"store"`
	Dir     string     `json:"dir"`
	Buckets int        `json:"buckets"`
	Bounds  kept       `json:"bounds,omitzero"` // of a Sort
	Bad     BadRecords `json:"bad,omitzero"`
	Skipped tally      `json:"skipped,omitzero"` // known once all splits are mapped
}

// split is the input of a map task.
type split struct {
	Work   work `json:"work"`
	N      int  `json:"n"`
	Pieces kept `json:"pieces"`
	// Bytes is the size of the pieces, for progress bars.
	Bytes int64 `json:"bytes,omitempty"`
	// EmptyFiles are the job's, which the first split counts as read.
	EmptyFiles int64 `json:"empty_files,omitempty"`
}

const (
	splitMin   = 1 << 20
	splitMax   = 32 << 20
	bucketsMin = 64
	splitsMax  = 256 // as long as the user has not chosen their size: so many files are merged at once
	// partitionsMax is as many buckets as the first byte of a place can tell apart.
	partitionsMax = 256
	// pieceWeight is what one more file costs, in bytes, so that a million small files are not one split.
	pieceWeight = 4 << 10
)

// splitSize is how much of an input of total bytes one task reads. A combiner leaves one record per
// key and split, so it gets splits of twice the size.
func splitSize(total, asked int64, combined bool) int64 {
	if asked > 0 {
		return asked
	}
	size := min(splitMax, total/32)
	if combined {
		size *= 2
	}
	return max(splitMin, size, total/splitsMax)
}

// cutter collects pieces into splits.
type cutter struct {
	size int64
	// steady: where a split ends depends on what is near, so that a change of the input changes few splits.
	steady   bool
	combined bool // the job has a combiner
	numbered bool // the job skips bad records, so many tasks may need line numbers
	splits   [][]piece
	room     int64
	empty    int64 // files that are in no split
}

func (c *cutter) add(p piece, weight int64) {
	if c.room <= 0 {
		c.splits = append(c.splits, nil)
		if c.room = c.size; c.steady {
			c.room *= 2
		}
	}
	last := len(c.splits) - 1
	c.splits[last] = append(c.splits[last], p)
	c.room -= weight
	if c.steady && chance(&p) < float64(weight)/float64(c.size) { // one of as many as fill a split
		c.end()
	}
}

// chance is a number from 0 to 1 that belongs to a piece.
func chance(p *piece) float64 {
	return float64(crc32.Checksum(fmt.Append(nil, p.Path, p.Bucket), castagnoli)) / (1 << 32)
}

// end has the next piece begin a split.
func (c *cutter) end() { c.room = 0 }

// cut lists the inputs and cuts them into splits.
func (c *cutter) cut(ctx context.Context, inputs []Input, asked int64) ([][]piece, error) {
	found := make([][]Entry, len(inputs))
	var total int64
	for i, in := range inputs {
		if err := text.Check(in.Options.internal()); err != nil {
			return nil, sdk.Permanent(err)
		}
		if in.Pattern != "" {
			var err error
			if found[i], err = Find(ctx, in.Pattern); err != nil {
				return nil, err
			}
		}
		for _, f := range found[i] {
			total += f.Size + pieceWeight
		}
		if in.Table != nil {
			total += in.Table.Bytes
		}
	}
	c.size = splitSize(total, asked, c.combined && !c.steady)
	if c.steady {
		c.size = 1 << (bits.Len64(uint64(c.size)) - 1) // the same until the input is twice as large
	}
	for i, in := range inputs {
		var err error
		switch {
		case in.Format == "list":
			c.addItems(in, splitsMax)
		case in.Table != nil:
			c.addTable(in)
		default:
			for n, stamp := range stampsOf(in, found[i]) {
				if err = c.addFile(ctx, in, found[i][n], stamp); err != nil {
					return nil, err
				}
			}
		}
	}
	return c.splits, nil
}

func (c *cutter) addFile(ctx context.Context, in Input, f Entry, stamp *stamp) error {
	whole := piece{Format: in.Format, Side: in.Side, Path: f.Name, Raw: rawName(f.Name), Size: f.Size, Stamp: stamp, Options: in.Options}
	switch {
	case f.Size == 0 && in.Format != "files":
		c.empty++
		return nil
	case in.Format == "files", f.Size <= c.size+c.size/2:
		c.add(whole, f.Size+pieceWeight)
		return nil
	}
	n := (f.Size + c.size - 1) / c.size
	size := (f.Size + n - 1) / n // equal ones
	if c.steady {
		size = c.size // what is appended to a file changes its last split
	}
	ranges, err := cutFile(ctx, whole, size, c.numbered)
	c.end()
	for _, r := range ranges {
		p := whole
		p.From, p.Size, p.Line = r.From, r.To-r.From, r.Line
		c.add(p, c.size)
	}
	return err
}

// addItems spreads the items of a list over up to n tasks: each may be the address of long work.
func (c *cutter) addItems(in Input, n int) {
	size := max(1, (len(in.Items.doc)+n-1)/n)
	if c.steady {
		size = 1 << bits.Len(uint(size-1))
	}
	for rest := in.Items.doc; len(rest) > 0; {
		some := rest[:min(size, len(rest))]
		rest = rest[len(some):]
		c.end()
		c.add(piece{Format: in.Format, Side: in.Side, Items: some}, c.size)
	}
}

func (c *cutter) addTable(in Input) {
	for i := range in.Table.Parts {
		part := &in.Table.Parts[i]
		for bucket, size := range part.Sizes {
			if size > 0 {
				c.add(piece{Format: in.Format, Side: in.Side, Part: part, Bucket: bucket, Size: size, Path: in.Table.Store}, size)
			}
		}
	}
}

// plan is the first task: it says what all others do.
func (p *program[In, K, V, Out]) plan(ctx context.Context, in Source[In]) ([]split, error) {
	if err := cmp.Or(p.keys.err, p.values.err, p.results.err); err != nil {
		return nil, err
	}
	address, err := Address()
	if err != nil {
		return nil, err
	}
	store, err := openStore(address)
	if err != nil {
		return nil, sdk.Permanent(err)
	}
	if in.Bad.Max < 0 || in.Bad.Share < 0 || in.Bad.Share > 1 {
		return nil, sdk.Permanent(fmt.Errorf("invalid BadRecords %+v: Max must not be negative, and Share must be between 0 and 1", in.Bad))
	}
	c := cutter{steady: p.reuse != nil, combined: p.combine != nil, numbered: in.Bad != BadRecords{}}
	pieces, err := c.cut(ctx, in.Inputs, in.SplitBytes)
	if err != nil {
		return nil, err
	}
	w := work{Store: address, Dir: dirOf(ctx), Buckets: bucketsMin, Bad: in.Bad}
	if n := p.partitions; n > 0 { // as many in each
		w.Buckets = (bucketsMin + n - 1) / n * n
	}
	if p.stream != nil {
		if w.Buckets, err = p.stream.partitions(ctx, in.Inputs); err != nil {
			return nil, err
		}
		if len(pieces) == 0 { // reducers run for empty input too, as in a pipeline
			pieces = [][]piece{nil}
		}
	}
	plan := keeper{name: w.temporary("plan-%x", sdk.Fence(ctx))}
	if p.reuse != nil {
		if _, err := OpenShelf(ctx, store, p.name, *p.reuse); err != nil {
			return nil, err
		}
	}
	if p.reduce == nil && p.stream == nil {
		bounds, err := p.boundsOf(ctx, store, in.Inputs, pieces, w.Buckets)
		if err != nil {
			return nil, err
		}
		w.Buckets = len(bounds) + 1
		if w.Bounds, err = plan.keep(bounds); err != nil {
			return nil, err
		}
	}
	splits := make([]split, len(pieces))
	for n := range pieces {
		doc, err := plan.keep(pieces[n])
		if err != nil {
			return nil, err
		}
		splits[n] = split{Work: w, N: n, Pieces: doc, Bytes: sizeOf(pieces[n])}
	}
	if len(splits) > 0 {
		splits[0].EmptyFiles = c.empty
	}
	if err := w.hold(ctx, store); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", address, err)
	}
	if err := cmp.Or(plan.write(ctx, store), w.noteInputs(ctx, store, pieces)); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", address, err)
	}
	if err := write(ctx, store, w.temporary(marker), []byte(sdk.Info(ctx).Workflow+"\n"), true); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", address, err)
	}
	sdk.Log(ctx).Info("planned", "splits", len(splits), "store", address)
	return splits, nil
}

// marker is a file by which a worker sees that the store is the one of the plan.
const marker = "job"

// dirOf is a folder of the job's own, and of the MapReduce's in it: a workflow may have several.
func dirOf(ctx context.Context) string {
	info := sdk.Info(ctx)
	name := "only"
	if i := strings.LastIndexByte(info.Step, '/'); i >= 0 {
		name = fmt.Sprintf("%08x", crc32.Checksum([]byte(info.Step[:i]), castagnoli))
	}
	return jobsFolder + info.Job + "/" + name + "/"
}

// open opens the store, and finds out whether it is the right one.
func (w work) open(ctx context.Context) (Store, error) {
	store, err := openStore(w.Store)
	if err != nil {
		return nil, err
	}
	if err := exists(ctx, store, w.temporary(marker)); err != nil {
		return nil, fmt.Errorf("worker %s does not find this job's data in the store %s: set %s, for all workers, to a folder or bucket that all of them reach: %w",
			sdk.Info(ctx).Worker, cmp.Or(w.Store, "?"), AddressVariable, err)
	}
	if owner, _ := ownerOf(w.Dir); owner != sdk.Info(ctx).Job { // this is a fork, which goes on with the files of another job
		err = w.hold(ctx, store)
	}
	return store, err
}

// temporary names a file that goes with the end of the MapReduce.
func (w work) temporary(format string, args ...any) string {
	return w.Dir + "tmp/" + fmt.Sprintf(format, args...)
}

// division is how keys are spread over buckets.
func (w work) division(ctx context.Context, store Store) (division, error) {
	d := division{buckets: w.Buckets}
	if w.Bounds.File != "" || w.Bounds.Inline != nil {
		if err := w.Bounds.read(ctx, store, &d.bounds); err != nil {
			return d, err
		}
	}
	return d, nil
}
