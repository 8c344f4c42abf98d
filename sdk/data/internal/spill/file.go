package spill

import (
	"fmt"
	"os"
)

// File is a local temporary file of sorted records that did not fit in memory.
type File struct {
	temp *os.File
	file Part
}

// NewFile creates a spill file and calls write to fill it.
func NewFile(write func(*Writer) error) (*File, error) {
	s, err := createFile()
	if err != nil {
		return nil, err
	}
	w := NewWriter(s, "spill")
	if err := write(w); err != nil {
		s.Remove()
		return nil, err
	}
	s.file = w.Part
	return s, nil
}

func createFile() (*File, error) {
	temp, err := os.CreateTemp("", "fanfold-spill-")
	if err != nil {
		return nil, err
	}
	// Unlink the open file, so that it disappears even if the process is killed. On systems that do
	// not allow this, Remove deletes it.
	_ = os.Remove(temp.Name())
	return &File{temp: temp}, nil
}

func (s *File) Write(p []byte) (int, error) {
	n, err := s.temp.Write(p)
	if err != nil {
		err = fmt.Errorf("write to the temporary directory: %w", err)
	}
	return n, err
}

// Remove closes and deletes the file.
func (s *File) Remove() {
	_ = s.temp.Close()
	_ = os.Remove(s.temp.Name())
}

// Close does nothing, so that closing a cursor leaves the file open until Remove.
func (s *File) Close() error { return nil }

func (s *File) Read(p []byte) (int, error) { return s.temp.Read(p) }

// Cursor rewinds the file and returns a cursor with the given number.
func (s *File) Cursor(number int) (*Cursor, error) {
	if _, err := s.temp.Seek(0, 0); err != nil {
		return nil, err
	}
	return NewCursor(s, s.file, number, 0), nil
}
