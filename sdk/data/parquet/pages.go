package parquet

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	meta "github.com/parquet-go/parquet-go/format"
)

const (
	// Limits of one page, which is usually 1 MiB. They keep a damaged header from exhausting memory.
	maxPageBytes   = 1 << 30
	maxPageEntries = 1 << 27
)

// pages reads a column chunk with the library's codecs and encodings. The library's own page reader
// rejects valid files: it trusts the null counts of version 2 pages, which pyarrow gets wrong for
// nested columns, and it decodes the absent values of pages that have only nulls.
type pages struct {
	leaf       *node
	typ        parquet.Type
	codec      meta.CompressionCodec
	in         *bufio.Reader
	headers    *thrift.Decoder
	entries    int64
	left       int64 // entries
	size       int64 // bytes
	dictionary values
	buffers
}

// buffers are reused for all pages of a column.
type buffers struct {
	raw, plain, decoded []byte
	offsets             []uint32
}

func openPages(file io.ReaderAt, chunk *meta.ColumnMetaData, typ parquet.Type, leaf *node) *pages {
	size := chunk.TotalCompressedSize
	in := bufio.NewReaderSize(io.NewSectionReader(file, startOf(chunk), size), int(max(0, min(size, 1<<20))))
	return &pages{leaf: leaf, typ: typ, codec: chunk.Codec, in: in, size: size,
		entries: chunk.NumValues, left: chunk.NumValues,
		headers: thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(in))}
}

func startOf(chunk *meta.ColumnMetaData) int64 {
	if chunk.DictionaryPageOffset > 0 {
		return min(chunk.DictionaryPageOffset, chunk.DataPageOffset)
	}
	return chunk.DataPageOffset
}

// next reads a page. If it is a data page, it becomes the cursor's current one.
func (p *pages) next(c *cursor) error {
	var h meta.PageHeader
	if err := p.headers.Decode(&h); err != nil {
		return err
	}
	size, entries := int(h.UncompressedPageSize), int(max(h.DataPageHeader.V.NumValues, h.DataPageHeaderV2.V.NumValues))
	if h.CompressedPageSize < 0 || int64(h.CompressedPageSize) > min(p.size, maxPageBytes) || size < 0 || size > maxPageBytes ||
		int64(entries) > min(p.left, maxPageEntries) {
		return errors.New("a page is larger than its column or than 1 GiB")
	}
	p.raw = slices.Grow(p.raw[:0], int(h.CompressedPageSize))[:h.CompressedPageSize]
	if _, err := io.ReadFull(p.in, p.raw); err != nil {
		return err
	}
	if h.CRC != 0 && uint32(h.CRC) != crc32.ChecksumIEEE(p.raw) {
		return errors.New("a page has the wrong checksum")
	}
	var reps, defs, body []byte
	var encoding meta.Encoding
	var err error
	switch v1, v2 := &h.DataPageHeader.V, &h.DataPageHeaderV2.V; h.Type {
	case meta.DictionaryPage:
		if body, err = p.decompress(p.raw, size); err == nil {
			p.dictionary, err = p.decode(body, meta.Plain)
			p.dictionary.fixed = slices.Clip(bytes.Clone(p.dictionary.fixed))
		}
		return err
	case meta.DataPage:
		if (p.leaf.rep > 0 && v1.RepetitionLevelEncoding != meta.RLE) || (p.leaf.def > 0 && v1.DefinitionLevelEncoding != meta.RLE) {
			return errors.New("its levels have an unsupported encoding")
		}
		if body, err = p.decompress(p.raw, size); err != nil {
			return err
		}
		reps, body = cutLevels(body, p.leaf.rep)
		defs, body = cutLevels(body, p.leaf.def)
		encoding = v1.Encoding
	case meta.DataPageV2:
		levels := int(v2.RepetitionLevelsByteLength + v2.DefinitionLevelsByteLength)
		reps, defs = p.raw[:v2.RepetitionLevelsByteLength], p.raw[v2.RepetitionLevelsByteLength:levels]
		body = p.raw[levels:]
		encoding = v2.Encoding
		if !v2.IsCompressed.Valid || v2.IsCompressed.V {
			body, err = p.decompress(body, size-levels)
		}
	default:
		return nil // an index page
	}
	if err == nil {
		c.reps, err = decodeLevels(c.reps, reps, p.leaf.rep, entries)
	}
	if err == nil {
		c.defs, err = decodeLevels(c.defs, defs, p.leaf.def, entries)
	}
	if err != nil {
		return err
	}
	p.left -= int64(entries)
	c.entry, c.end, c.dense = 0, entries, 0
	if bytes.Count(c.defs, []byte{p.leaf.def}) == len(c.defs) {
		c.dense = entries
	}
	c.value, c.values = 0, values{}
	c.indexed = false
	switch {
	case entries == 0 || (p.leaf.def > 0 && bytes.IndexByte(c.defs, p.leaf.def) < 0):
	//lint:ignore SA1019 files of older writers use PlainDictionary
	case encoding == meta.RLEDictionary || encoding == meta.PlainDictionary:
		c.values, c.indexed = p.dictionary, true
		c.indexes, err = decodeIndexes(slices.Grow(c.indexes[:0], entries+8), body)
	default:
		c.values, err = p.decode(body, encoding)
	}
	return err
}

func (p *pages) decompress(body []byte, size int) (_ []byte, err error) {
	if p.codec == meta.Uncompressed || len(body) == 0 {
		return slices.Clip(body), nil
	}
	p.plain, err = parquet.LookupCompressionCodec(p.codec).Decode(slices.Grow(p.plain[:0], size)[:size], body)
	if err == nil && len(p.plain) != size {
		err = fmt.Errorf("a page has %d bytes instead of %d", len(p.plain), size)
	}
	return slices.Clip(p.plain), err
}

// cutLevels splits off the length-prefixed levels of a version 1 page.
func cutLevels(body []byte, highest byte) (levels, rest []byte) {
	if highest == 0 {
		return nil, body
	}
	end := 4 + int(binary.LittleEndian.Uint32(body))
	return body[4:end], body[end:]
}

func decodeLevels(buffer, encoded []byte, highest byte, n int) ([]byte, error) {
	if highest == 0 || n == 0 {
		return nil, nil
	}
	levels, err := (&rle.Encoding{BitWidth: bits.Len8(highest)}).DecodeLevels(slices.Grow(buffer[:0], n+8), encoded)
	if err == nil && len(levels) < n {
		err = fmt.Errorf("a page has %d levels instead of %d", len(levels), n)
	}
	return levels[:min(n, len(levels))], err
}

func (p *pages) decode(body []byte, encoding meta.Encoding) (values, error) {
	if len(body) == 0 || p.leaf.kind == kindNull {
		return values{}, nil
	}
	if encoding == meta.DeltaBinaryPacked && p.leaf.physical == meta.Int32 {
		return p.deltaValues(body)
	}
	if encoding == meta.Plain && p.leaf.physical == meta.ByteArray { // the library would grow them in steps
		p.decoded = slices.Grow(p.decoded[:0], len(body))
		p.offsets = slices.Grow(p.offsets[:0], int(min(p.entries, int64(len(body)/4)))+1)
	}
	content, err := p.typ.Decode(p.typ.NewValues(p.decoded[:0], p.offsets[:0]), body, parquet.LookupEncoding(encoding))
	if encoding == meta.DeltaBinaryPacked && errors.Is(err, io.ErrUnexpectedEOF) {
		return p.deltaValues(body)
	}
	p.decoded, p.offsets = content.Data()
	switch p.leaf.physical {
	case meta.ByteArray:
		return values{text: string(p.decoded), offsets: slices.Clone(p.offsets)}, err
	case meta.FixedLenByteArray:
		return values{text: string(p.decoded)}, err
	}
	return values{fixed: slices.Clip(p.decoded)}, err
}
