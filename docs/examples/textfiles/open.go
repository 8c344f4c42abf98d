package textfiles

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
)

// File is an open text file. It presents UTF-16, which Windows and spreadsheets write, as one byte
// per code unit, so that callers can treat all files alike. Code units outside ASCII are not
// letters here, and read as question marks.
type File struct {
	file *os.File
	size int64
	// head holds the file's first two bytes, or up to 8 KiB if those suggest UTF-16.
	head      []byte
	byteOrder binary.ByteOrder // nil: not UTF-16
}

// Open opens a text file.
func Open(path string) (*File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	f := &File{file: file}
	if err := f.detectEncoding(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return f, nil
}

// detectEncoding sets the file's size and, for UTF-16, its byte order.
func (f *File) detectEncoding() error {
	info, err := f.file.Stat()
	if err != nil {
		return err
	}
	f.size = info.Size()
	f.head, err = f.readHead(2)
	if err != nil || utf16Order(f.head, f.size) == nil {
		return err
	}
	if f.head, err = f.readHead(sniffBytes); err != nil {
		return err
	}
	for i := 0; i+1 < len(f.head); i += 2 {
		if f.head[i] == 0 && f.head[i+1] == 0 {
			return nil // a NUL code unit: binary data or UTF-32
		}
	}
	f.byteOrder = utf16Order(f.head, f.size)
	f.size /= 2
	return nil
}

func (f *File) readHead(n int) ([]byte, error) {
	head := make([]byte, n)
	n, err := f.file.ReadAt(head, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return head[:n], err
}

// utf16Order returns the byte order of a file that starts like UTF-16, with a byte order mark or
// with an ASCII character next to a NUL. It returns nil for other files.
func utf16Order(head []byte, size int64) binary.ByteOrder {
	text := func(b byte) bool { return (b >= ' ' && b < 0x7f) || b == '\t' || b == '\n' || b == '\r' }
	switch {
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return binary.LittleEndian
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		return binary.BigEndian
	case len(head) < 2 || size%2 != 0:
		return nil
	case text(head[0]) && head[1] == 0:
		return binary.LittleEndian
	case head[0] == 0 && text(head[1]):
		return binary.BigEndian
	}
	return nil
}

// isText reports whether the beginning of the file has no NUL.
func (f *File) isText() (bool, error) {
	if f.byteOrder != nil {
		return true, nil
	}
	head, err := f.readHead(sniffBytes)
	return bytes.IndexByte(head, 0) < 0, err
}

// Size returns the number of bytes that ReadAt can read.
func (f *File) Size() int64 { return f.size }

// ReadAt implements [io.ReaderAt].
func (f *File) ReadAt(p []byte, at int64) (int, error) {
	if f.byteOrder == nil {
		return f.file.ReadAt(p, at)
	}
	units := make([]byte, 2*len(p))
	n, err := f.file.ReadAt(units, 2*at)
	for i := range n / 2 {
		p[i] = '?'
		if c := f.byteOrder.Uint16(units[2*i:]); c < 0x80 {
			p[i] = byte(c)
		}
	}
	return n / 2, err
}

// Close closes the file.
func (f *File) Close() error { return f.file.Close() }
