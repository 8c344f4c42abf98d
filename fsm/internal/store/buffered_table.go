package store

import (
	"bufio"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const tableBufferBytes = 128 << 10

// bufferedTable is a new table that is written in large pieces. Pebble writes about 4 KiB at a time,
// and those system calls were the largest cost of flushes and compactions. Larger blocks would avoid
// them too, but every lookup would then read more.
//
// Pebble only appends to a table, and reads it after it has closed it.
type bufferedTable struct {
	vfs.File
	buffer *bufio.Writer
}

func newBufferedTable(f vfs.File) bufferedTable {
	return bufferedTable{f, bufio.NewWriterSize(f, tableBufferBytes)}
}

func (f bufferedTable) Write(b []byte) (int, error) { return f.buffer.Write(b) }

func (f bufferedTable) Sync() error {
	if err := f.buffer.Flush(); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f bufferedTable) SyncData() error {
	if err := f.buffer.Flush(); err != nil {
		return err
	}
	return f.File.SyncData()
}

func (f bufferedTable) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.buffer.Flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

func (f bufferedTable) Close() error { return errors.Join(f.buffer.Flush(), f.File.Close()) }
