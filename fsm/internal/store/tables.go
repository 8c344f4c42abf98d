package store

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

const (
	tableBytes = 64 << 20
	// tableSyncBytes spreads the syncs of a table, so that none delays other writers for long.
	tableSyncBytes = 512 << 10
)

// tableWriter writes ascending keys into tables that Pebble can ingest.
type tableWriter struct {
	fs      vfs.FS
	dir     string
	options sstable.WriterOptions
	// configuration is Raft's configuration until it is written. A snapshot has it in its header,
	// not among its keys.
	configuration []byte

	paths []string
	open  *sstable.Writer
	bytes int // in the open table
}

func (t *tableWriter) putConfiguration() error {
	if t.configuration == nil {
		return nil
	}
	value := t.configuration
	t.configuration = nil
	return t.put(record.KeyConf(), value)
}

func (t *tableWriter) put(key, value []byte) error {
	if t.open == nil {
		path := t.fs.PathJoin(t.dir, fmt.Sprintf("%06d.sst", len(t.paths)))
		f, err := t.fs.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: tableSyncBytes})
		t.open = sstable.NewWriter(objstorageprovider.NewFileWritable(f), t.options)
		t.bytes, t.paths = 0, append(t.paths, path)
	}
	if err := t.open.Set(key, value); err != nil {
		return err
	}
	t.bytes += len(key) + len(value)
	if t.bytes >= tableBytes {
		return t.closeTable()
	}
	return nil
}

func (t *tableWriter) closeTable() error {
	if t.open == nil {
		return nil
	}
	w := t.open
	t.open = nil
	return w.Close()
}
