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

// workspace is passed to every task of a MapReduce. It says where the job's files are and how keys
// are partitioned.
type workspace struct {
	Store   string `json:"store"`
	Dir     string `json:"dir"`
	Buckets int    `json:"buckets"`
	// Bounds holds the range boundaries of a Sort.
	Bounds  storedValue  `json:"bounds,omitzero"`
	Bad     BadRecords   `json:"bad,omitzero"`
	Skipped recordCounts `json:"skipped,omitzero"` // known once all splits are mapped
}

// split is the input of a map task.
type split struct {
	Work   workspace   `json:"work"`
	N      int         `json:"n"`
	Pieces storedValue `json:"pieces"`
	// Bytes is the size of the pieces, for progress bars.
	Bytes int64 `json:"bytes,omitempty"`
	// EmptyFiles is the number of empty input files in the whole job. Only the first split has it,
	// and counts them as read.
	EmptyFiles int64 `json:"empty_files,omitempty"`
}

const (
	minSplitBytes = 1 << 20
	maxSplitBytes = 32 << 20
	minBuckets    = 64
	// maxSplits is how many files are merged at once. It also limits the number of splits, unless
	// the user has chosen their size.
	maxSplits = 256
	// maxPartitions is the number of buckets that fit in the first byte of a sortEntry's prefix.
	maxPartitions = 256
	// pieceWeight is the overhead of opening a file, expressed in bytes, so that a million small
	// files do not form a single split.
	pieceWeight = 4 << 10
)

// splitSize returns how many bytes one map task reads of an input of total bytes. asked is the
// user's choice, or 0. A combiner leaves one record per key and split, so it gets splits of twice
// the size.
func splitSize(total, asked int64, combined bool) int64 {
	if asked > 0 {
		return asked
	}
	size := min(maxSplitBytes, total/32)
	if combined {
		size *= 2
	}
	return max(minSplitBytes, size, total/maxSplits)
}

// splitter groups the pieces of the input into splits.
type splitter struct {
	size int64
	// stable makes split boundaries depend only on the nearby pieces, as in content-defined
	// chunking, so that a change to the input invalidates few cached splits.
	stable   bool
	combined bool // the job has a combiner
	numbered bool // the job skips bad records, so many tasks may need line numbers
	splits   [][]piece
	room     int64
	empty    int64 // files that are in no split
}

func (c *splitter) add(p piece, weight int64) {
	if c.room <= 0 {
		c.splits = append(c.splits, nil)
		if c.room = c.size; c.stable {
			c.room *= 2
		}
	}
	last := len(c.splits) - 1
	c.splits[last] = append(c.splits[last], p)
	c.room -= weight
	// The probability is such that a split has c.size bytes on average.
	if c.stable && pieceHash(&p) < float64(weight)/float64(c.size) {
		c.end()
	}
}

// pieceHash hashes the identity of a piece to a number in [0, 1).
func pieceHash(p *piece) float64 {
	return float64(crc32.Checksum(fmt.Append(nil, p.Path, p.Bucket), castagnoli)) / (1 << 32)
}

// end makes the next piece start a new split.
func (c *splitter) end() { c.room = 0 }

// cut lists the inputs and cuts them into splits.
func (c *splitter) cut(ctx context.Context, inputs []Input, asked int64) ([][]piece, error) {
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
	c.size = splitSize(total, asked, c.combined && !c.stable)
	if c.stable {
		// Round down to a power of two, so that the size changes only when the input doubles.
		c.size = 1 << (bits.Len64(uint64(c.size)) - 1)
	}
	for i, in := range inputs {
		var err error
		switch {
		case in.Format == "list":
			c.addItems(in, maxSplits)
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

func (c *splitter) addFile(ctx context.Context, in Input, f Entry, stamp *stamp) error {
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
	// Cut the file into ranges of equal size.
	size := (f.Size + n - 1) / n
	if c.stable {
		// With a fixed size, appending to a file changes only its last split.
		size = c.size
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

// addItems spreads the items of a list over up to n splits regardless of their size, because a
// small item may stand for a lot of work.
func (c *splitter) addItems(in Input, n int) {
	size := max(1, (len(in.Items.doc)+n-1)/n)
	if c.stable {
		size = 1 << bits.Len(uint(size-1))
	}
	for rest := in.Items.doc; len(rest) > 0; {
		some := rest[:min(size, len(rest))]
		rest = rest[len(some):]
		c.end()
		c.add(piece{Format: in.Format, Side: in.Side, Items: some}, c.size)
	}
}

func (c *splitter) addTable(in Input) {
	for i := range in.Table.Parts {
		part := &in.Table.Parts[i]
		for bucket, size := range part.Sizes {
			if size > 0 {
				c.add(piece{Format: in.Format, Side: in.Side, Part: part, Bucket: bucket, Size: size, Path: in.Table.Store}, size)
			}
		}
	}
}

// sourceSpec is a Source without its type parameter.
type sourceSpec struct {
	Inputs     []Input
	SplitBytes int64
	Bad        BadRecords
}

// plan is the first task. It lists the input, divides it into splits and prepares the job's
// directory.
func (p *program) plan(ctx context.Context, in sourceSpec) ([]split, error) {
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
	c := splitter{stable: p.reuse != nil, combined: p.combines(), numbered: in.Bad != BadRecords{}}
	pieces, err := c.cut(ctx, in.Inputs, in.SplitBytes)
	if err != nil {
		return nil, err
	}
	w := workspace{Store: address, Dir: dirOf(ctx), Buckets: minBuckets, Bad: in.Bad}
	// Give every partition the same number of buckets.
	if n := p.partitions; n > 0 {
		w.Buckets = (minBuckets + n - 1) / n * n
	}
	if p.stream != nil {
		if w.Buckets, err = p.stream.partitions(ctx, in.Inputs); err != nil {
			return nil, err
		}
		if len(pieces) == 0 { // reducers run for empty input too, as in a pipeline
			pieces = [][]piece{nil}
		}
	}
	plan := valueWriter{name: w.temporary("plan-%x", sdk.Fence(ctx))}
	if p.reuse != nil {
		if _, err := OpenShelf(ctx, store, p.name, *p.reuse); err != nil {
			return nil, err
		}
	}
	if !p.reduces && p.stream == nil {
		bounds, err := p.boundsOf(ctx, store, in.Inputs, pieces, w.Buckets)
		if err != nil {
			return nil, err
		}
		w.Buckets = len(bounds) + 1
		if w.Bounds, err = plan.add(bounds); err != nil {
			return nil, err
		}
	}
	splits := make([]split, len(pieces))
	for n := range pieces {
		doc, err := plan.add(pieces[n])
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
	if err := cmp.Or(plan.write(ctx, store), w.recordInputs(ctx, store, pieces)); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", address, err)
	}
	if err := write(ctx, store, w.temporary(marker), []byte(sdk.Info(ctx).Workflow+"\n"), true); err != nil {
		return nil, fmt.Errorf("write to the store %s: %w", address, err)
	}
	sdk.Log(ctx).Info("planned", "splits", len(splits), "store", address)
	return splits, nil
}

// marker is a file that the plan task writes. Other tasks look for it to verify that they reach the
// same store.
const marker = "job"

// dirOf returns the directory of the current MapReduce. It is a subdirectory of the job's, because
// a workflow may contain several.
func dirOf(ctx context.Context) string {
	info := sdk.Info(ctx)
	name := "only"
	if i := strings.LastIndexByte(info.Step, '/'); i >= 0 {
		name = fmt.Sprintf("%08x", crc32.Checksum([]byte(info.Step[:i]), castagnoli))
	}
	return jobsDir + info.Job + "/" + name + "/"
}

// open opens the store, and verifies that it is the one that the plan task used.
func (w workspace) open(ctx context.Context) (Store, error) {
	store, err := openStore(w.Store)
	if err != nil {
		return nil, err
	}
	if err := exists(ctx, store, w.temporary(marker)); err != nil {
		return nil, fmt.Errorf("worker %s does not find this job's data in the store %s: set %s, for all workers, to a folder or bucket that all of them reach: %w",
			sdk.Info(ctx).Worker, cmp.Or(w.Store, "?"), AddressVariable, err)
	}
	// A forked job continues with the files of the original job, and must hold them.
	if owner, _ := ownerOf(w.Dir); owner != sdk.Info(ctx).Job {
		err = w.hold(ctx, store)
	}
	return store, err
}

// temporary returns the name of a file that is deleted when the MapReduce finishes.
func (w workspace) temporary(format string, args ...any) string {
	return w.Dir + "tmp/" + fmt.Sprintf(format, args...)
}

// partitioner returns the job's assignment of keys to buckets.
func (w workspace) partitioner(ctx context.Context, store Store) (partitioner, error) {
	d := partitioner{buckets: w.Buckets}
	if w.Bounds.File != "" || w.Bounds.Inline != nil {
		if err := w.Bounds.read(ctx, store, &d.bounds); err != nil {
			return d, err
		}
	}
	return d, nil
}
