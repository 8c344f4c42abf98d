// Package textformat reads the records of text files: lines, JSON Lines and CSV. It detects
// compression and encoding, and reads any byte range of a plain file, so that tasks can share one.
//
// # Irregular files
//
//   - Lines end with LF or CRLF. A lone CR also ends a line if the first 64 KiB contain no LF, or
//     if it ends a CSV file's first row.
//   - The header is the first of the first 20 lines that has the struct's columns. The lines above
//     it are a title, and must have fewer filled cells than the header.
//   - A column that is read must not appear twice. But if the header is that of an export of the
//     same struct, each field that shares its name with another gets its own column.
//   - An export writes an embedded pointer as one column, named after its type. A column with
//     exactly that name is read into it, unless the file has the pointer's fields as separate
//     columns. An empty cell is nil.
//   - If every delimiter of the header is followed by a space, that space is not part of a cell,
//     unless the delimiter was given.
//   - A quote in the middle of an unquoted cell is text. An opening quote that does not close is a
//     bad record in CSV, and text in TSV. If TSV lines make sense both as one quoted row and as
//     several rows, the error asks for StrictQuotes or NoQuotes.
//
// Blank rows, title lines and system files are counted as notices.
package textformat

import (
	"bytes"
	"fmt"
	"io"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

const (
	// blockSize is how much is read at once. Only buffers of this size or less are overwritten, so
	// the strings that a format.Decoder does not copy stay valid.
	blockSize = format.MaxCopied
	// maxLine limits a line or a CSV row, because each is held in memory.
	maxLine = 256 << 20
	// measureFrom is the length from which grow finds the end of a line before it allocates.
	measureFrom = 4 << 20
)

var errTooLong = fmt.Errorf("the line is longer than %d MiB: use data.Files to read whole files", maxLine>>20)

// buffer is a sliding window over a stream.
type buffer struct {
	from  io.Reader
	file  File   // nil if the stream is decompressed or decoded, so that offsets are not the file's
	data  []byte // data[pos:] is unread
	pos   int
	base  int64 // offset of data[0]
	end   int64 // no record begins at or after this offset
	eof   bool  // data reaches the end of the stream
	cr    bool  // a lone carriage return ends a line
	keep  bool  // data is never overwritten, so strings can share it
	block []byte
}

func (b *buffer) offset() int64 { return b.base + int64(b.pos) }

// fill reads more data after what is unread.
func (b *buffer) fill() (err error) {
	b.base = b.offset()
	b.data, b.pos = b.data[b.pos:], 0
	if len(b.data) > blockSize/2 {
		return b.grow()
	}
	size := int(min(blockSize, max(4<<10, b.end-b.base+512, 2*int64(len(b.data)))))
	if b.keep || cap(b.block) < size {
		b.block = make([]byte, size)
	}
	b.data, err = b.readInto(b.block[:copy(b.block, b.data):size])
	return err
}

// readInto reads until the slice is at its capacity or the stream ends. It avoids io.ReadFull,
// whose io.ErrUnexpectedEOF could not be told from that of a truncated compressed file.
func (b *buffer) readInto(to []byte) ([]byte, error) {
	for len(to) < cap(to) && !b.eof {
		n, err := b.from.Read(to[len(to):cap(to)])
		to = to[:len(to)+n]
		b.eof = err == io.EOF
		if err != nil && !b.eof {
			return to, err
		}
	}
	return to, nil
}

// grow enlarges the buffer for a long record. Repeated doubling would allocate several times the
// record's size, so grow finds the end of the line first. It still at least doubles, for the sake
// of CSV rows with many lines.
func (b *buffer) grow() (err error) {
	if len(b.data) > maxLine+1 {
		return errTooLong
	}
	chunks, size, unread := [][]byte{b.data}, len(b.data), 0
	least := min(2*size, maxLine+2)
	for found := false; !b.eof && (!found || size < least); {
		if !found && size > maxLine+1 {
			return errTooLong
		}
		if !found && size >= measureFrom && b.file != nil {
			if unread, err = b.measure(size); err != nil {
				return err
			}
			unread = max(unread, least-size)
			break
		}
		chunk, err := b.readInto(make([]byte, 0, blockSize))
		if err != nil {
			return err
		}
		chunks, size = append(chunks, chunk), size+len(chunk)
		found = found || indexEnd(chunk, b.cr) >= 0
	}
	data := make([]byte, 0, size+unread)
	for _, chunk := range chunks {
		data = append(data, chunk...)
	}
	b.data, err = b.readInto(data)
	return err
}

// measure returns how many more bytes must be read to complete a line whose first known bytes are
// buffered. It discards what it reads.
func (b *buffer) measure(known int) (int, error) {
	stream := b.file.Stream(b.base+int64(known), b.file.Size())
	defer stream.Close()
	chunk := make([]byte, blockSize)
	for size := known; size <= maxLine+1; {
		n, err := stream.Read(chunk)
		if i := indexEnd(chunk[:n], b.cr); i >= 0 {
			n, err = i, io.EOF
		}
		size += n
		if err == io.EOF && size <= maxLine+1 {
			return size - known + 2, nil
		} else if err != nil && err != io.EOF {
			return 0, err
		}
	}
	return 0, errTooLong
}

// peek returns up to n unread bytes. It returns fewer only at the end of the stream.
func (b *buffer) peek(n int) ([]byte, error) {
	for len(b.data)-b.pos < n && !b.eof {
		if err := b.fill(); err != nil {
			return nil, err
		}
	}
	return b.data[b.pos:min(b.pos+n, len(b.data))], nil
}

// indexEnd returns the position of the first line break, or -1.
func indexEnd(data []byte, cr bool) int {
	if !cr {
		return bytes.IndexByte(data, '\n')
	}
	for i, c := range data {
		if c == '\n' || c == '\r' {
			return i
		}
	}
	return -1
}

// afterEnd returns the position after the line break at i, or -1 if that depends on unread data.
func afterEnd(data []byte, i int, eof bool) int {
	switch {
	case data[i] != '\r':
	case i+1 == len(data) && !eof:
		return -1
	case i+1 < len(data) && data[i+1] == '\n':
		return i + 2
	}
	return i + 1
}

// countEnds counts line breaks.
func countEnds(data []byte, cr bool) int64 {
	n := bytes.Count(data, []byte{'\n'})
	if cr {
		n += bytes.Count(data, []byte{'\r'}) - bytes.Count(data, []byte("\r\n"))
	}
	return int64(n)
}

// skipLine discards the rest of the current line. It stops early at the offset limit.
func (b *buffer) skipLine(limit int64) error {
	defer func(keep bool) { b.keep = keep }(b.keep)
	b.keep = false // no record has been handed out yet
	for {
		if i := indexEnd(b.data[b.pos:], b.cr); i < 0 {
			b.pos = len(b.data)
		} else if next := afterEnd(b.data, b.pos+i, b.eof); next < 0 {
			b.pos += i
		} else {
			b.pos = next
			return nil
		}
		if b.eof || b.offset() >= limit {
			return nil
		}
		if err := b.fill(); err != nil {
			return err
		}
	}
}
