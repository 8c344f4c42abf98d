package textformat

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

// magicSize is how many leading bytes of a file are examined to identify its format.
const magicSize = 512

// A decompressor wraps a compressed stream.
type decompressor func(io.Reader) (io.ReadCloser, error)

// compressionOf returns the decompressor for a file that begins with head, or nil.
func compressionOf(head []byte) decompressor {
	has := func(at int, magic string) bool { return len(head) >= at && bytes.HasPrefix(head[at:], []byte(magic)) }
	switch {
	case has(0, "\x1f\x8b"):
		return gunzip
	case has(0, "\x28\xb5\x2f\xfd"), has(1, "\x2a\x4d\x18") && head[0]>>4 == 5: // or a skippable frame
		return unzstd
	case has(0, "BZh") && (has(4, "1AY&SY") || has(4, "\x17\x72\x45\x38\x50\x90")):
		return func(from io.Reader) (io.ReadCloser, error) { return io.NopCloser(bzip2.NewReader(from)), nil }
	case has(0, "\xfd7zXZ\x00"):
		return unxz
	}
	return nil
}

// Decompress returns the content of a stream, which it decompresses if its first bytes say so.
// Closing the result does not close the stream.
func Decompress(from io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReader(from)
	head, err := buffered.Peek(magicSize)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if decompress := compressionOf(head); decompress != nil {
		return decompress(buffered)
	}
	return io.NopCloser(buffered), nil
}

// unsupported lists the magic numbers of formats that are recognized and rejected.
var unsupported = []struct {
	at          int
	magic, name string
}{
	{0, "PK\x03\x04", "a zip archive or an Excel workbook"}, {0, "PK\x05\x06", "a zip archive"},
	{257, "ustar\x00", "a tar archive"}, {257, "ustar  \x00", "a tar archive"},
	{0, "7z\xbc\xaf\x27\x1c", "a 7z archive"}, {0, "Rar!\x1a\x07", "a RAR archive"},
	{0, "\x04\x22\x4d\x18", "LZ4 data"}, {0, "\x02\x21\x4c\x18", "LZ4 data"},
	{0, "\xff\x06\x00\x00", "Snappy data"}, {0, "\x82SNAPPY\x00", "Snappy data"},
	{0, "\x1f\x9d", "LZW data (.Z)"}, {0, "LZIP\x01", "lzip data"}, {0, "\x89LZO\x00", "LZO data"},
	{0, "\x5d\x00\x00", "LZMA data"}, {0, "\x78\x9c", "zlib data"},
	{0, "PAR1\x15", "a Parquet file"}, {0, "Obj\x01", "an Avro file"}, {0, "ARROW1\x00", "an Arrow file"},
	{0, "\xd0\xcf\x11\xe0\xa1\xb1", "an Excel workbook"}, {0, "SQLite format 3\x00", "an SQLite database"},
	{0, "\xff\xfe\x00\x00", "UTF-32 text"}, {0, "\x00\x00\xfe\xff", "UTF-32 text"},
}

// unmarked are the extensions of binary formats that have no reliable magic number.
var unmarked = []string{".br", ".deflate", ".zz", ".snappy", ".lz4", ".lzo", ".lzma", ".tar", ".orc"}

// checkText returns an error if a file that begins with head is in a known binary format.
func checkText(name string, head []byte) error {
	const advice = "convert it to text, plain or compressed with gzip, zstd, bzip2 or xz"
	for _, f := range unsupported {
		if len(head) > f.at && bytes.HasPrefix(head[f.at:], []byte(f.magic)) {
			return fmt.Errorf("the file is %s: %s", f.name, advice)
		}
	}
	if extension := strings.ToLower(path.Ext(name)); slices.Contains(unmarked, extension) {
		if bytes.IndexByte(head, 0) >= 0 || !utf8.Valid(head) {
			return fmt.Errorf("%s files are not supported: %s", extension, advice)
		}
	}
	return nil
}

// unzstd decompresses a zstd stream.
func unzstd(from io.Reader) (io.ReadCloser, error) {
	z, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(1<<30))
	if err != nil {
		return nil, err
	}
	return z.IOReadCloser(), nil
}

// gunzip decompresses a gzip stream. Like gzip -d, it accepts zeros after the last member.
func gunzip(from io.Reader) (io.ReadCloser, error) {
	m := &members{from: bufio.NewReaderSize(from, 32<<10)}
	return io.NopCloser(m), m.next()
}

type members struct {
	member gzip.Reader
	from   *bufio.Reader
}

func (m *members) next() error {
	err := m.member.Reset(m.from)
	m.member.Multistream(false)
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (m *members) Read(to []byte) (int, error) {
	n, err := m.member.Read(to)
	if err != io.EOF {
		return n, err
	}
	for {
		if c, err := m.from.ReadByte(); err != nil {
			return n, err
		} else if c != 0 {
			_ = m.from.UnreadByte()
			return n, m.next()
		}
	}
}

// unxz decompresses an xz stream. It checks the footer itself, because the library accepts some
// truncated streams as complete.
func unxz(from io.Reader) (io.ReadCloser, error) {
	x := &xzStream{tail: tail{from: from}}
	var err error
	x.Reader, err = xz.NewReader(bufio.NewReaderSize(&x.tail, 32<<10))
	return io.NopCloser(x), err
}

type xzStream struct {
	*xz.Reader
	tail tail
}

func (x *xzStream) Read(to []byte) (int, error) {
	n, err := x.Reader.Read(to)
	if err == io.EOF && x.tail.last != [2]byte{'Y', 'Z'} {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// tail remembers the last two bytes of a stream that are not padding.
type tail struct {
	from io.Reader
	last [2]byte
}

func (t *tail) Read(to []byte) (int, error) {
	n, err := t.from.Read(to)
	data := bytes.TrimRight(to[:n], "\x00")
	for _, c := range data[max(0, len(data)-2):] {
		t.last = [2]byte{t.last[1], c}
	}
	return n, err
}
