package textformat

import (
	"bytes"
	"errors"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Blocks reads the lines of a range in bulk, for a consumer that splits them itself. As in Unix
// tools, only a line feed ends a line. Blocks adds one if the last line has none.
type Blocks struct {
	Position
	inLine bool // the last block has ended within a line
}

// Open prepares to read a range of a file. The caller must call Close even if it fails.
func (b *Blocks) Open(f File, o format.Options, r Range) error {
	if err := b.open(f, o, r); err != nil {
		return err
	}
	if b.Decoder.SkipLines > 0 {
		head, err := b.head()
		if err != nil {
			return err
		}
		if onlyCarriageReturns(head) { // the whole file would be skipped as its header
			return errors.New("cannot skip lines that end with a lone carriage return: convert them to line feeds")
		}
	}
	if err := b.skipLines(); err != nil {
		return err
	}
	return b.seek(r, false)
}

// Next advances to the next block, which Raw returns.
func (b *Blocks) Next() (bool, error) {
	b.start = b.offset()
	room := b.end - b.start
	if room <= 0 && !b.inLine {
		return false, nil
	}
	for b.pos == len(b.data) && !b.eof {
		if err := b.fill(); err != nil {
			return false, err
		}
	}
	b.raw = b.data[b.pos:]
	if len(b.raw) == 0 {
		more := b.inLine
		b.raw, b.inLine = []byte{'\n'}, false
		return more, nil
	}
	// The last line is the one that contains the range's last byte.
	if last := max(room-1, 0); last < int64(len(b.raw)) {
		if end := bytes.IndexByte(b.raw[last:], '\n'); end >= 0 {
			b.raw = b.raw[:int(last)+end+1]
		}
	}
	b.pos, b.inLine = b.pos+len(b.raw), b.raw[len(b.raw)-1] != '\n'
	return true, nil
}

// Read stores the block in a *[]byte.
func (b *Blocks) Read(v any) error {
	*v.(*[]byte) = b.raw
	return nil
}
