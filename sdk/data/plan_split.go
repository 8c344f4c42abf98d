package data

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/bits"
	"reflect"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/textformat"
)

const (
	minSplitBytes = 1 << 20
	maxSplitBytes = 32 << 20
	minBuckets    = 64
	// largeInputBytes is the size from which the input of a Group gets maxPartitions buckets.
	largeInputBytes = 1 << 30
	// Reducers pay for more than maxMerged runs, so splits first grow to largeSplitBytes. Then they
	// multiply up to maxSplits, because each reducer reads from every run.
	largeSplitBytes = 128 << 20
	maxSplits       = 4096
	// maxPartitions is the number of buckets that fit in the first byte of a sortEntry's prefix.
	maxPartitions = 256
	// smallInputSplits is how many splits a small input gets if each file costs a process.
	smallInputSplits = 64
	// pieceWeight is the overhead of opening a file, expressed in bytes, so that a million small
	// files do not form a single split.
	pieceWeight = 4 << 10
)

// cutFile divides a file into ranges of about size bytes. It reads a CSV file to find the row
// boundaries. If numbered is set, it reads any text file and records line numbers, so that no task
// has to count the lines before its range.
func cutFile(ctx context.Context, whole piece, size int64, numbered bool) (ranges []textformat.Range, err error) {
	if isText(whole.Format) {
		r, err := open(ctx, &whole)
		if err != nil {
			return nil, err
		}
		if r.text.Whole() || needsScan(whole.Format, numbered) {
			cutter := r.Rows.(interface {
				Cut(size int64) ([]textformat.Range, error)
			})
			if ranges, err = cutter.Cut(size); err != nil {
				err = r.broken(err)
			}
		}
		if err = r.finish(err); err != nil || ranges != nil {
			return ranges, err
		}
	}
	for at := int64(0); at < whole.Size; at += size {
		ranges = append(ranges, textformat.Range{From: at, To: min(at+size, whole.Size)})
	}
	return ranges, nil
}

// needsScan reports whether cutFile reads a whole file.
func needsScan(format string, numbered bool) bool {
	return baseFormat(format) == "csv" || (numbered && isText(format))
}

// cuttable reports whether a piece can be read from any offset.
func cuttable(ctx context.Context, p *piece) bool {
	if !isText(p.Format) || baseFormat(p.Format) == "csv" {
		return false
	}
	in, err := openInput(ctx, p)
	if err != nil {
		return false // reading the piece reports it
	}
	defer in.close()
	ok, _ := textformat.Splittable(in, p.Options.internal())
	return ok
}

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
	return max(minSplitBytes, size, min(total/maxMerged, largeSplitBytes), total/maxSplits)
}

// splitter groups the pieces of the input into splits.
type splitter struct {
	size int64
	// stable makes split boundaries depend only on the nearby pieces, as in content-defined
	// chunking, so that a change to the input invalidates few cached splits.
	stable   bool
	combined bool // the job has a combiner
	numbered bool // the job skips bad records, so many tasks may need line numbers
	distinct bool // a file that several inputs match is read once
	// processPerFile means that a file costs a process, so that even small ones are worth a task.
	processPerFile bool
	group          int64 // how many bytes of whole files fill a split
	splits         [][]piece
	room           int64
	empty          int64 // files that are in no split
	ignored        int64 // system files
	record         reflect.Type
	found          [][]listedFile // for each input
	source         string         // piece.Source of the input that is being cut

	// deferScans leaves whole, for a scan task, the files that must be read to be cut. cuts has the
	// results of those tasks.
	deferScans bool
	cuts       map[string]fileCut
}

func (c *splitter) add(p piece, weight int64) {
	if c.room <= 0 {
		c.splits = append(c.splits, nil)
		c.room = c.group
		if c.stable {
			c.room *= 2
		}
	}
	p.Source = c.source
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
	found := make([][]listedFile, len(inputs))
	var total int64
	for i, in := range inputs {
		if err := textformat.Check(in.Options.internal()); err != nil {
			return nil, sdk.Permanent(err)
		}
		if in.Pattern != "" {
			l, err := in.list(ctx)
			if err != nil {
				return nil, err
			}
			found[i] = l.Files
			c.ignored += int64(l.Ignored)
		}
		for _, f := range found[i] {
			total += f.Stamp.Size + pieceWeight
		}
		if in.Table != nil {
			total += in.Table.Bytes
		}
	}
	c.found = found
	if c.distinct && len(inputs) > 1 {
		found = distinctFiles(found)
	}
	c.size = splitSize(total, asked, c.combined && !c.stable)
	if c.stable {
		// Round down to a power of two, so that the size changes only when the input doubles.
		c.size = 1 << (bits.Len64(uint64(c.size)) - 1)
	}
	c.group = c.size
	if c.processPerFile && asked == 0 && c.size == minSplitBytes {
		c.group = max(1, total/smallInputSplits)
	}
	for i, in := range inputs {
		c.source = sourceName(inputs, i)
		switch {
		case in.Format == "list":
			c.addItems(in, maxMerged)
		case in.Table != nil:
			c.addTable(in)
		default:
			for _, f := range found[i] {
				if err := c.addFile(ctx, in, Entry{Name: string(f.Name), Size: f.Stamp.Size}, f.Stamp); err != nil {
					return nil, err
				}
			}
		}
	}
	return c.splits, nil
}

// sourceName returns the end of an input's pattern, or "" if its notices need no name of their own.
func sourceName(inputs []Input, i int) string {
	const maxNamed, maxBytes = 16, 100 // each name is in the results of tasks
	in := inputs[i]
	if len(inputs) == 1 || i >= maxNamed || baseFormat(in.Format) != "jsonl" {
		return ""
	}
	return in.Pattern[max(0, len(in.Pattern)-maxBytes):]
}

func (c *splitter) addFile(ctx context.Context, in Input, f Entry, stamp *stamp) error {
	whole := piece{Format: in.Format, Side: in.Side, Path: f.Name, Raw: rawName(f.Name), Size: f.Size, Stamp: stamp, Options: in.Options, record: c.record}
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
	c.end()
	if c.deferScans && needsScan(in.Format, c.numbered) {
		whole.Scan.Cut = size
		c.add(whole, f.Size)
		return nil
	}
	var err error
	ranges := c.cuts[whole.fileID()].rangesFor(ctx, whole)
	if ranges == nil {
		ranges, err = cutFile(ctx, whole, size, c.numbered)
	}
	for _, r := range ranges {
		p := whole
		p.From, p.Size = r.From, r.To-r.From
		p.Line = r.Line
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
				c.add(piece{
					Format: in.Format, Side: in.Side, Part: part, Bucket: bucket, Size: size,
					Path: in.Table.Store, RowTypes: in.Table.types(),
				}, size)
			}
		}
	}
}
