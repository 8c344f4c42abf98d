package parquet

import (
	"encoding/binary"
	"io"
)

// WriteContent implements format.Hashable, with the footer and the reader's row groups.
func (r *reader) WriteContent(to io.Writer) error {
	var tail [8]byte // the footer's length, and a magic number
	end := r.file.Size() - int64(len(tail))
	if _, err := r.source.ReadAt(tail[:], end); err != nil {
		return err
	}
	size := int64(binary.LittleEndian.Uint32(tail[:]))
	sections := []*io.SectionReader{io.NewSectionReader(r.source, end-size, size)}
	for _, group := range r.groups {
		// Read all its columns together, because each read of a bucket is a request.
		first, last := end, int64(0)
		for _, column := range r.file.Metadata().RowGroups[group.index].Columns {
			start := startOf(&column.MetaData)
			first = min(first, max(start, 0))
			last = max(last, start+column.MetaData.TotalCompressedSize)
		}
		sections = append(sections, io.NewSectionReader(r.source, first, max(last-first, 0)))
	}
	buffer := make([]byte, min(r.file.Size(), 4<<20))
	for _, section := range sections {
		// Hide a ReadFrom method, which would use its own buffer.
		if _, err := io.CopyBuffer(struct{ io.Writer }{to}, section, buffer); err != nil {
			return err
		}
	}
	return nil
}
