package export

import (
	"encoding/binary"
	"iter"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// Sorter groups encoded rows by directory, and keeps their order within each. An open file for each
// directory would need a descriptor and megabytes of buffers for each. With sorted rows one is
// enough, at the price of a temporary file.
type Sorter struct {
	// Directories has those of the added rows, in the order of their first rows.
	Directories []string

	buffer *spill.Buffer
	memory spill.Grant
	// numbers gives the directories short keys. Their names tend to differ only at the end.
	numbers  map[string]uint32
	key, row []byte
	file     *spill.File
	sorted   *spill.Merger
}

// NewSorter returns an empty sorter, which the caller must free.
func NewSorter() *Sorter {
	return &Sorter{buffer: spill.NewBuffer(spill.Partitioner{Buckets: 1}), numbers: map[string]uint32{}}
}

// Free releases the sorter's memory and files.
func (s *Sorter) Free() {
	if s.sorted != nil {
		s.sorted.Close()
	}
	if s.file != nil {
		s.file.Remove()
	}
	s.buffer.Free()
	s.memory.Release()
}

// Add copies a row into the sorter.
func (s *Sorter) Add(dir, row []byte) error {
	n, known := s.numbers[string(dir)]
	if !known {
		n = uint32(len(s.Directories))
		s.Directories = append(s.Directories, string(dir))
		s.numbers[s.Directories[n]] = n
	}
	s.key = binary.BigEndian.AppendUint32(s.key[:0], n)
	s.row = row
	if err := s.buffer.Add(appendBytes, appendBytes, unsafe.Pointer(&s.key), unsafe.Pointer(&s.row)); err != nil {
		return err
	}
	if !s.memory.Reserve(s.buffer.Size()) {
		return s.buffer.Spill()
	}
	return nil
}

func appendBytes(to []byte, v unsafe.Pointer) ([]byte, error) {
	return append(to, *(*[]byte)(v)...), nil
}

// Sort must be called after the last Add, and before Rows.
func (s *Sorter) Sort() (err error) {
	s.file, err = spill.NewFile(func(w *spill.Writer) error { return s.buffer.Finish(w, spill.CopyRecords) })
	if err != nil {
		return err
	}
	s.memory.Release()
	cursor, err := s.file.Cursor(0)
	if err != nil {
		return err
	}
	s.sorted = spill.NewMerger([]*spill.Cursor{cursor})
	return s.sorted.NextBucket()
}

// Rows yields the rows of Directories[n]. Each call must have a greater n than the one before.
func (s *Sorter) Rows(n int) iter.Seq2[*spill.Cursor, error] {
	return func(yield func(*spill.Cursor, error) bool) {
		for c := s.sorted.First(); c != nil; c = s.sorted.First() {
			at := int(binary.BigEndian.Uint32(c.Key))
			if at > n || (at == n && !yield(c, nil)) {
				return
			}
			if err := s.sorted.Next(); err != nil {
				yield(nil, err)
				return
			}
		}
	}
}
