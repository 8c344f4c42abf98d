package data

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"strconv"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/combine"
	"github.com/fanfold/fanfold/sdk/data/internal/lines"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// A streaming map-reduce stores lines as records, so that it can use the same sort and file format
// as other jobs. A record's key is a prefix that orders the numeric and descending fields, followed
// by the line, or by only the line's key for a built-in stage. Its value is the length of that
// prefix, if there is one, followed by either the sum as text or the number of equal lines. A count
// of 1 is omitted.

const (
	builtinCount = "count"
	builtinSum   = "sum"
	// duplicatesSample is the number of distinct lines after which a sorter decides whether enough
	// lines repeat to justify a hash table.
	duplicatesSample = 1 << 15
)

// lineSorter sorts lines into partitions. It counts equal lines instead of sorting them, so that a
// word count needs no combiner.
type lineSorter struct {
	order   lines.Order
	builtin string
	buffer  *spill.Buffer
	memory  spill.Grant
	// counts is nil for the built-in sum, and once few lines have turned out to repeat.
	counts    *combine.Table[int64]
	sums      *combine.Table[partialSum]
	counted   int64 // lines in counts
	blank     int64 // lines that sum has skipped
	perBucket []int64
	value     []byte
}

type partialSum struct {
	sum   lines.Decimal
	lines int64
}

func newLineSorter(p *Pipeline, builtin string, buckets int) *lineSorter {
	s := &lineSorter{order: lines.NewOrder(p.Separator, p.KeyFields, p.Numeric, p.Descending), builtin: builtin,
		buffer: spill.NewBuffer(spill.Partitioner{Buckets: buckets}), perBucket: make([]int64, buckets)}
	if builtin == builtinSum {
		s.sums = combine.NewTable(func(a, b partialSum) partialSum {
			return partialSum{a.sum.Add(b.sum), a.lines + b.lines}
		})
	} else {
		s.counts = combine.NewTable(func(a, b int64) int64 { return a + b })
	}
	s.memory.Reserve(1)
	return s
}

func (s *lineSorter) free() {
	s.buffer.Free()
	s.memory.Release()
}

func (s *lineSorter) add(line []byte) error {
	var size int64
	switch {
	case s.sums != nil && len(bytes.TrimSpace(line)) == 0:
		s.blank++
	case s.sums != nil:
		key := s.order.Key(line)
		n, ok := lines.ParseDecimal(line[min(len(key)+1, len(line)):])
		if !ok {
			return sdk.Permanent(fmt.Errorf("sum needs a key, a separator and one number on each line, but got %.200q", line))
		}
		s.sums.Add(key, partialSum{n, 1})
		// A table counts twice, because it is copied into the buffer for sorting.
		size = 2 * s.sums.Size()
	case s.counts == nil:
		s.put(line, 1, nil)
	case s.builtin == builtinCount:
		s.counts.Add(s.order.Key(line), 1)
		size = 2 * s.counts.Size()
	default:
		s.counts.Add(line, 1)
		size = 2 * s.counts.Size()
		s.counted++
		if s.counts.Len() >= duplicatesSample && s.counted < 2*int64(s.counts.Len()) {
			s.emptyTable()
			s.counts, size = nil, 0
		}
	}
	size += s.buffer.Size()
	if size <= s.memory.Size || s.memory.Reserve(size) {
		return nil
	}
	s.emptyTable()
	return s.buffer.Spill()
}

// put adds the record for n lines to the buffer.
func (s *lineSorter) put(line []byte, n int64, sum *lines.Decimal) {
	record, value := s.order.AppendPrefix(append(s.buffer.Tail(), 0), line), s.value[:0]
	if s.order.HasPrefix() {
		value = binary.AppendUvarint(value, uint64(len(record)-1))
	}
	if sum != nil {
		value = sum.Append(value)
	} else if n > 1 {
		value = binary.AppendUvarint(value, uint64(n))
	}
	record, s.value = append(record, line...), value
	keySize := len(record) - 1
	record = spill.PutLength(record, 0, keySize)
	key := len(record) - keySize
	record = append(binary.AppendUvarint(record, uint64(len(value))), value...)
	bucket := 0
	if s.buffer.Hashed() {
		bucket = s.buffer.BucketOf(s.order.Key(line))
	}
	s.perBucket[bucket] += n
	s.buffer.AddToBucket(bucket, record, key, keySize)
}

func (s *lineSorter) emptyTable() {
	if t := s.sums; t != nil {
		for key, value := range t.All {
			s.put(key, value.lines, &value.sum)
		}
		t.Reset()
	}
	if t := s.counts; t != nil {
		for key, n := range t.All {
			s.put(key, *n, nil)
		}
		t.Reset()
		s.counted = 0
	}
}

func (s *lineSorter) finish(w *spill.Writer) error {
	s.emptyTable()
	return s.buffer.Finish(w, spill.CopyRecords)
}

// sortedLines turns the merged records of one bucket back into lines.
type sortedLines struct {
	ctx         context.Context
	from        *spill.Merger
	builtin     string
	separator   byte
	prefixed    bool
	opened      bool
	done, total int64 // records; progress is reported if total is set
	block       []byte
	// line is to be written repeats more times. fold uses it as scratch space.
	line    []byte
	repeats int64
}

// linesBlock is how many bytes of lines are produced at once.
const linesBlock = 256 << 10

func newSortedLines(ctx context.Context, p *Pipeline, builtin string, from *spill.Merger) *sortedLines {
	return &sortedLines{ctx: ctx, from: from, builtin: builtin, separator: p.Separator, prefixed: len(p.Numeric)+len(p.Descending) > 0}
}

func (s *sortedLines) next() (_ []byte, err error) {
	if err = context.Cause(s.ctx); err == nil && !s.opened {
		s.opened, err = true, s.from.NextBucket()
	}
	s.block = s.block[:0]
	for err == nil && len(s.block) < linesBlock {
		if s.repeats > 0 {
			s.repeat()
		} else if c := s.from.First(); c == nil {
			break
		} else if s.builtin != "" {
			err = s.fold(c)
		} else {
			line, value := s.parse(c)
			s.block = append(append(s.block, line...), '\n')
			if len(value) > 0 {
				s.line, s.repeats = append(append(s.line[:0], line...), '\n'), countOf(value)-1
			}
			s.done++
			err = s.from.Next()
		}
	}
	if s.total > 0 {
		sdk.Progress(s.ctx, s.done, s.total, "records")
	}
	if err == nil && len(s.block) == 0 {
		err = io.EOF
	}
	return s.block, err
}

// repeat appends up to one block of the pending copies of line, doubling the copied range each
// time.
func (s *sortedLines) repeat() {
	n := min(s.repeats, int64(linesBlock/len(s.line))+1)
	start, size := len(s.block), int(n)*len(s.line)
	s.block = append(s.block, s.line...)
	for have := len(s.line); have < size; have = len(s.block) - start {
		s.block = append(s.block, s.block[start:start+min(have, size-have)]...)
	}
	s.repeats -= n
}

// parse returns a record's line and value without the numeric prefix. It needs no bounds checks,
// because the block has passed its checksum.
func (s *sortedLines) parse(c *spill.Cursor) (line, value []byte) {
	if !s.prefixed {
		return c.Key, c.Value
	}
	prefix, n := binary.Uvarint(c.Value)
	return c.Key[prefix:], c.Value[n:]
}

func countOf(value []byte) int64 {
	n, _ := binary.Uvarint(value)
	return max(1, int64(n))
}

// fold consumes all records with the key of c, and appends one line with their count or sum.
func (s *sortedLines) fold(c *spill.Cursor) (err error) {
	key, _ := s.parse(c)
	s.block = append(append(s.block, key...), s.separator)
	s.line = append(s.line[:0], c.Key...)
	var count int64
	var sum lines.Decimal
	for prefix := c.Prefix; c != nil; s.done++ {
		if _, value := s.parse(c); s.builtin == builtinCount {
			count += countOf(value)
		} else if n, ok := lines.ParseSum(value); ok {
			sum = sum.Add(n)
		} else {
			return c.Damaged("has a corrupt sum")
		}
		if c, err = s.from.NextOf(prefix, s.line); err != nil {
			return err
		}
	}
	if s.builtin == builtinCount {
		s.block = append(strconv.AppendInt(s.block, count, 10), '\n')
	} else {
		s.block = append(sum.Append(s.block), '\n')
	}
	return nil
}
