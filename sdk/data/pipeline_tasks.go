package data

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/lines"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/textformat"
)

// run runs the filter, or copies the input to the output if f is nil. A read or write error takes
// precedence over the filter's result, because the filter either failed as a consequence or ignored
// it.
func (f Filter) run(ctx context.Context, in *lines.Reader, out *lines.Writer) (err error) {
	if f == nil {
		_, err = in.WriteTo(out)
	} else if err = f(ctx, in, out); err == nil {
		// Drain the input, so that all of it is counted and verified.
		_, err = in.WriteTo(io.Discard)
	}
	if err = cmp.Or(in.Err(), out.Err(), err); err != nil {
		return err
	}
	return out.Flush()
}

// mapPieces runs the mapper and the combiner, and writes the result sorted. It returns the number
// of lines in each partition.
func (p *Pipeline) mapPieces(ctx context.Context, s split, pieces []piece, to *spill.Writer, c *Counters) ([]int64, error) {
	result := newLineSorter(p, p.Reducer.Builtin, p.Partitions)
	defer result.free()
	mapped := result
	if p.Combiner.Filter != nil || p.Combiner.Builtin != "" {
		mapped = newLineSorter(p, p.Combiner.Builtin, 1)
		defer mapped.free()
	}
	out := lines.NewWriter(mapped.add)
	from := pieceBlocks{ctx: ctx, total: sizeOf(pieces)}
	// The task's own number would be wrong when a reduce task maps a lost split again.
	ctx = context.WithValue(ctx, processKey{}, Process{Number: s.N})
	for number := max(s.FirstPiece, s.N); len(pieces) > 0; number++ {
		n, own := len(pieces), ctx
		if !p.CombineFiles {
			n, own = 1, context.WithValue(ctx, pieceKey{}, &pieces[0])
			own = context.WithValue(own, processKey{}, Process{Number: number, Start: pieces[0].From, Length: pieces[0].Size})
		}
		from.pieces = pieces[:n]
		if err := from.close(p.Mapper.run(own, lines.NewReader(from.next), out)); err != nil {
			return nil, fmt.Errorf("%s: %w", describePieces(pieces[:n]), err)
		}
		pieces = pieces[n:]
	}
	c.RecordsRead, c.RecordsEmitted = from.lines, out.Lines()
	if mapped != result {
		if err := p.combine(ctx, mapped, result); err != nil {
			return nil, err
		}
	}
	c.LinesIgnored = result.blank
	if mapped != result {
		c.LinesIgnored += mapped.blank
	}
	err := result.finish(to)
	return result.perBucket, err
}

func (p *Pipeline) combine(ctx context.Context, from, to *lineSorter) error {
	file, err := spill.NewFile(from.finish)
	if err != nil {
		return err
	}
	defer file.Remove()
	from.memory.Release()
	c, err := file.Cursor(0)
	if err != nil {
		return err
	}
	sorted := newSortedLines(ctx, p, p.Combiner.Builtin, spill.NewMerger([]*spill.Cursor{c}))
	return p.Combiner.Filter.run(ctx, lines.NewReader(sorted.next), lines.NewWriter(to.add))
}

// reduce runs the reducer for a partition, whose files hold the given number of records.
func (p *Pipeline) reduce(ctx context.Context, from *spill.Merger, records int64, to *spill.Writer) (written int64, err error) {
	sorted := newSortedLines(ctx, p, p.Reducer.Builtin, from)
	sorted.total = records
	err = p.Reducer.Filter.run(ctx, lines.NewReader(sorted.next), lines.NewWriter(func(line []byte) error {
		written += int64(len(line)) + 1
		return to.Add(nil, line)
	}))
	return written, cmp.Or(err, to.EndBucket())
}

// pieceBlocks reads a sequence of text pieces in blocks of whole lines, without parsing each line.
type pieceBlocks struct {
	ctx         context.Context
	pieces      []piece // not yet opened
	open        *reader
	lines       int64
	done, total int64 // bytes of the split
}

func (b *pieceBlocks) next() ([]byte, error) {
	for b.open != nil || len(b.pieces) > 0 {
		if b.open == nil {
			if err := b.openNext(); err != nil {
				return nil, err
			}
		}
		more, err := b.open.Next()
		if err != nil {
			// close substitutes its own error if the file has changed or a read has failed.
			return nil, b.close(sdk.Permanent(err))
		}
		if more {
			block := b.open.text.Raw()
			b.lines += int64(bytes.Count(block, []byte{'\n'}))
			sdk.Progress(b.ctx, b.done+b.open.progress(), b.total, "bytes")
			return block, nil
		}
		if err := b.close(nil); err != nil {
			return nil, err
		}
	}
	return nil, io.EOF
}

func (b *pieceBlocks) openNext() error {
	p := &b.pieces[0]
	in, err := openInput(b.ctx, p)
	if err != nil {
		return err
	}
	blocks := new(textformat.Blocks)
	b.open, b.pieces = &reader{Rows: blocks, piece: p, input: in, text: &blocks.Position}, b.pieces[1:]
	if err := blocks.Open(in, p.Options.internal(), textformat.Range{From: p.From, To: p.From + p.Size}); err != nil {
		return b.close(sdk.Permanent(err))
	}
	return nil
}

// close ends the open piece, if there is one, like reader.finish.
func (b *pieceBlocks) close(err error) error {
	if b.open != nil {
		b.done += b.open.piece.Size
		err, b.open = b.open.finish(err), nil
	}
	return err
}
