package textformat

import (
	"bytes"
	"errors"
	"io"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// File is an input file.
type File interface {
	Name() string
	// Size returns the size that the job was planned with. The file may have grown since.
	Size() int64
	// Stream reads from the first offset to the end of the file. The second offset is a hint of
	// where the caller will stop.
	Stream(from, to int64) io.ReadCloser
}

// Range selects the records that begin in [From, To). In a CSV file, From must come from Cut.
type Range struct {
	From, To int64
	Line     int64 // the number of the line at From, or 0 if it is unknown
}

const (
	// headSize is how many leading bytes of a file are examined to detect its line ending and
	// delimiter.
	headSize = 64 << 10
	// maxLayers is how many times a file may be compressed.
	maxLayers = 3
	// endless is an offset that no stream reaches.
	endless = 1 << 62
)

// Position is the state that all readers share: their position in the file, and the raw text of the
// current record.
type Position struct {
	buffer
	Decoder format.Decoder
	source  File
	closers []io.Closer

	raw    []byte
	start  int64 // offset of the current record
	origin int64 // offset of the first record
	first  int64 // number of the line at origin, or 0 if it is unknown
	before int64 // lines between origin and the current record
	lines  int64 // lines between origin and the unread data
}

// open positions the reader at the start of the file's text. It sets up decompression and decoding,
// and skips a byte order mark.
func (p *Position) open(f File, o format.Options, r Range) error {
	p.source = f
	p.Decoder.Options = o
	p.first = 1
	p.file, p.end = f, r.To
	if r.From > 0 {
		p.end = min(headSize, f.Size())
	}
	p.attach(f.Stream(0, p.end))
	for layers := 0; ; layers++ {
		head, err := p.peek(magicSize)
		if err != nil {
			return err
		}
		decompress := compressionOf(head)
		if decompress == nil {
			return p.decode(head)
		}
		if layers == maxLayers {
			return errors.New("the file is compressed too many times")
		}
		stream, err := decompress(p.detach())
		if err != nil {
			return err
		}
		p.attach(stream)
	}
}

func (p *Position) decode(head []byte) error {
	if err := checkText(p.source.Name(), head); err != nil {
		return err
	}
	encoding, err := encodingOf(head, p.Decoder.Encoding)
	if encoding != nil {
		_, noReplacement := encoding.NewEncoder().String("\ufffd")
		p.Decoder.Converted = noReplacement != nil
		p.from = encoding.NewDecoder().Reader(p.detach())
	} else if bytes.HasPrefix(head, []byte(utf8BOM)) {
		p.pos += len(utf8BOM)
	}
	return err
}

func (p *Position) attach(stream io.ReadCloser) {
	p.from, p.closers = stream, append(p.closers, stream)
}

// detach returns the current stream from its start and resets the buffer, so that a decompressor or
// decoder can be inserted between them.
func (p *Position) detach() io.Reader {
	stream := io.MultiReader(bytes.NewReader(p.data), p.from)
	if p.file != nil {
		stream = io.LimitReader(stream, p.file.Size())
	}
	p.buffer = buffer{end: endless, keep: p.keep}
	return stream
}

// head returns the unread text from which the dialect is detected. It excludes data appended after
// planning, so that all tasks detect the same dialect.
func (p *Position) head() ([]byte, error) {
	n := int64(headSize)
	if p.file != nil {
		n = max(0, min(n, p.file.Size()-p.offset()))
	}
	return p.peek(int(n))
}

// skipLines skips the lines that ReadOptions.SkipLines excludes.
func (p *Position) skipLines() error { return p.skip(p.Decoder.SkipLines) }

func (p *Position) skip(lines int) error {
	for n := lines; n > 0 && (!p.eof || p.pos < len(p.data)); n-- {
		if err := p.skipLine(endless); err != nil {
			return err
		}
		p.lines++
		p.before = p.lines
	}
	return nil
}

// seek moves from the first record of the file to the first record of a range. aligned means that a
// record is known to begin at r.From.
func (p *Position) seek(r Range, aligned bool) error {
	if p.file == nil { // it cannot be split, so the first range has all records
		if r.From > 0 {
			p.end = 0
		}
		return nil
	}
	p.end = r.To
	if r.From <= p.offset() {
		return nil
	}
	if err := p.Close(); err != nil {
		return err
	}
	p.base = r.From
	p.data, p.pos = nil, 0
	p.eof = false
	if !aligned {
		// Start one byte early, to see whether a line begins exactly at r.From.
		p.base--
	}
	p.attach(p.file.Stream(p.base, r.To))
	var err error
	if !aligned {
		err = p.skipLine(r.To)
	}
	p.origin, p.first = p.offset(), r.Line
	p.before, p.lines = 0, 0
	p.start = p.origin
	return err
}

// Raw returns the current record as it is in the file. It is valid until the next call of Next.
func (p *Position) Raw() []byte { return p.raw }

// Offset returns where the current record begins in the decompressed text.
func (p *Position) Offset() int64 { return p.start }

// Whole reports whether the file can only be read from its start.
func (p *Position) Whole() bool { return p.file == nil }

// Line returns the number of the line on which the current record begins. If the range has no line
// number, Line counts the preceding lines, or returns 0 if that would read more than budget bytes.
func (p *Position) Line(budget int64) (int64, error) {
	if p.first == 0 {
		if p.origin > budget {
			return 0, nil
		}
		stream := p.source.Stream(0, p.origin)
		defer stream.Close()
		b := buffer{from: io.LimitReader(stream, p.origin), end: p.origin}
		lines := int64(1)
		for !b.eof {
			if err := b.fill(); err != nil {
				return 0, err
			}
			b.pos = len(b.data)
			if !b.eof && b.data[b.pos-1] == '\r' {
				b.pos-- // a line feed may follow
			}
			lines += countEnds(b.data[:b.pos], p.cr)
		}
		p.first = lines
	}
	return p.first + p.before, nil
}

// Close releases the streams.
func (p *Position) Close() (err error) {
	for _, c := range p.closers {
		err = errors.Join(err, c.Close())
	}
	p.closers = nil
	return err
}

// Splittable reports whether tasks can read ranges of a file.
func Splittable(f File, o format.Options) (bool, error) {
	var p Position
	err := p.open(f, o, Range{To: magicSize})
	return !p.Whole(), errors.Join(err, p.Close())
}

// cut divides the rest of the file into ranges of about size bytes that begin at records. It skips
// most records in bulk, and parses the others with next, the reader's own parser.
func (p *Position) cut(size int64, d dialect, next func() (bool, error)) ([]Range, error) {
	ranges := []Range{{To: p.source.Size(), Line: 1}}
	for more := !p.Whole(); more; {
		last := &ranges[len(ranges)-1]
		if room := last.From + size - p.offset(); room > 0 && !p.cr {
			bulk := p.data[p.pos:]
			bulk = bulk[:min(int64(len(bulk)), room)]
			bulk = bulk[:d.wholeRows(bulk)]
			p.pos, p.lines = p.pos+len(bulk), p.lines+countEnds(bulk, false)
		}
		if at := p.offset(); at >= last.From+size && at < last.To {
			last.To = at
			ranges = append(ranges, Range{From: at, To: p.source.Size(), Line: p.first + p.lines})
		}
		var err error
		if more, err = next(); err != nil {
			return nil, err
		}
	}
	return ranges, nil
}
