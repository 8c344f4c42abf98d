package textformat

import (
	"bytes"
	"fmt"

	"golang.org/x/text/transform"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Blocks reads the lines of a range in bulk, for a consumer that splits them itself. They are those
// of [Lines], each followed by a line feed.
type Blocks struct {
	Lines
	inLine bool // the last block has ended within a line
}

// Open prepares to read a range of a file. The caller must call Close even if it fails.
func (b *Blocks) Open(f File, o format.Options, r Range) error { return b.openLines(f, o, r) }

// Next advances to the next block, which Raw returns.
func (b *Blocks) Next() (bool, error) {
	b.start = b.offset()
	room := b.end - b.start
	if room <= 0 && !b.inLine {
		return false, nil
	}
	if _, err := b.peek(len("\r\n")); err != nil {
		return false, err
	}
	b.raw = b.data[b.pos:]
	if len(b.raw) == 0 {
		more := b.inLine
		b.raw, b.inLine = []byte{'\n'}, false
		return more, nil
	}
	if !b.eof { // a line feed may follow
		b.raw = bytes.TrimSuffix(b.raw, []byte{'\r'})
	}
	// The last line is the one that contains the range's last byte.
	if last := max(room-1, 0); last < int64(len(b.raw)) {
		if end := indexEnd(b.raw[last:], b.cr); end >= 0 {
			b.raw = b.raw[:afterEnd(b.raw, int(last)+end, true)]
		}
	}
	if b.Decoder.Encoding != "" && bytes.Contains(b.raw, []byte("\uFFFD")) { // a decoder's mark for damage
		return false, fmt.Errorf("the text is not valid %s: check ReadOptions.Encoding", b.Decoder.Encoding)
	}
	b.pos += len(b.raw)
	if bytes.IndexByte(b.raw, '\r') >= 0 {
		b.raw = bytes.ReplaceAll(b.raw, []byte("\r\n"), []byte("\n"))
		if b.cr {
			b.raw = bytes.ReplaceAll(b.raw, []byte("\r"), []byte("\n"))
		}
	}
	b.inLine = b.raw[len(b.raw)-1] != '\n'
	return true, nil
}

// Decoder returns the decoder for a value of Options.Encoding. For "" and UTF-8, it changes nothing.
func Decoder(name string) (transform.Transformer, error) {
	encoding, err := encodingNamed(name)
	if encoding == nil {
		return transform.Nop, err
	}
	return encoding.NewDecoder(), nil
}

// Read stores the block in a *[]byte.
func (b *Blocks) Read(v any) error {
	*v.(*[]byte) = b.raw
	return nil
}
