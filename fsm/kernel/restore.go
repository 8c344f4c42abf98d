package kernel

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/record"
)

// Restore builds the state in the fresh directory dir, verifies all of it, makes it durable, and opens it. On an error, a disk without room for it among
// them, the directory is removed: there is no half-restored state.
//
// The keys come in their order, so they are written as tables that Pebble takes over as they are. The naive way, to write them as Apply does,
// writes each of them twice or more, and when the disk is full, Pebble repeats the flush for ever and tells nobody who waits for it.
func Restore(fs vfs.FS, dir string, r io.Reader, o Options, f features) (m *Machine, w Witness, err error) {
	defer func() {
		if err != nil {
			m, w, err = nil, Witness{}, errors.Join(err, fs.RemoveAll(dir))
		}
	}()
	h := newHealth()
	m, err = open(fs, dir, o, f, h, func(db *pebble.DB, po *pebble.Options) error {
		t := &tables{fs: fs, dir: fs.PathJoin(dir, "received"), options: po.MakeWriterOptions(len(po.Levels)-1, db.TableFormat())}
		if err := fs.MkdirAll(t.dir, 0o700); err != nil {
			return err
		}
		var err error
		w, err = restore(t, bufio.NewReaderSize(r, 64<<10), o.Background)
		if err = errors.Join(err, t.end()); err != nil {
			return err
		}
		return errors.Join(db.Ingest(context.Background(), t.paths), fs.RemoveAll(t.dir))
	})
	if err != nil {
		return nil, w, fmt.Errorf("fsm: restore: %w", err)
	}
	h.live.Store(true)
	return m, w, nil
}

func restore(t *tables, r *bufio.Reader, background func(func())) (w Witness, err error) {
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(r, magic); err != nil || string(magic) != snapshotMagic {
		return w, fmt.Errorf("%w (it does not begin as a snapshot of version 1 does)", ErrSnapshot)
	}
	head, err := readBlock(r)
	if err != nil {
		return w, err
	}
	d := record.NewDecoder("snapshot header", head)
	w = Witness{Index: d.Uint(), Term: d.Uint(), ConfigurationIndex: d.Uint()}
	w.Configuration = bytes.Clone(d.Bytes())
	d.End()
	if w.Configuration != nil {
		t.own = encodeConf(w.ConfigurationIndex, w.Configuration)
	}
	var count uint64
	hash := &blockHash{of: newStateHash(), background: background}
	for {
		block, err := readBlock(r)
		if err != nil {
			return w, err
		}
		if block == nil {
			break
		}
		hash.add(block)
		n, err := restoreBlock(t, block)
		if err != nil {
			return w, err
		}
		count += n
	}
	tail, err := readBlock(r)
	if err != nil {
		return w, err
	}
	end := record.NewDecoder("snapshot trailer", tail)
	wantCount, wantHash := end.Uint(), end.Str()
	end.End()
	if count != wantCount || hash.sum() != wantHash {
		return w, fmt.Errorf("%w (it has %d keys with hash %s, and says %d with %s)", ErrSnapshot, count, hash.sum(), wantCount, wantHash)
	}
	return w, t.putOwn()
}

func restoreBlock(t *tables, block []byte) (n uint64, err error) {
	d := &record.Decoder{B: block, What: "snapshot"}
	for len(d.B) > 0 && !d.Bad {
		k, v := d.Bytes(), d.Bytes()
		if d.Bad || len(k) == 0 {
			return 0, fmt.Errorf("%w (a block does not parse)", ErrSnapshot)
		}
		n++
		if k[0] > record.TagConf {
			if err := t.putOwn(); err != nil {
				return n, err
			}
		}
		if err := t.put(k, v); err != nil {
			return n, err
		}
	}
	return n, nil
}

// blockHash hashes one block while it is written and the next one read: on processors without instructions for it, that is a third of the work.
type blockHash struct {
	of         stateHash
	background func(func()) // nil: in turn
	busy       sync.WaitGroup
}

func (h *blockHash) add(block []byte) {
	h.busy.Wait()
	h.busy.Add(1)
	work := func() {
		defer h.busy.Done()
		for d := (&record.Decoder{B: block}); len(d.B) > 0 && !d.Bad; { // restoreBlock says what is wrong with it
			if k, v := d.Bytes(), d.Bytes(); len(k) > 0 {
				h.of.add(k, v)
			}
		}
	}
	if h.background == nil {
		work()
	} else {
		h.background(work)
	}
}

func (h *blockHash) sum() string {
	h.busy.Wait()
	return h.of.sum()
}

// tables writes keys, which come in their order, into tables of Pebble's format.
type tables struct {
	fs      vfs.FS
	dir     string
	options sstable.WriterOptions
	own     []byte // this node's record of Raft's configuration, which no snapshot has among its keys, until it is written

	paths []string
	open  *sstable.Writer
	bytes int // in it
}

const (
	tableBytes = 64 << 20
	tableSync  = 512 << 10 // bytes that may wait for the disk: to sync a whole table at once would keep others waiting
)

func (t *tables) putOwn() error {
	if t.own == nil {
		return nil
	}
	own := t.own
	t.own = nil
	return t.put(record.KeyConf(), own)
}

func (t *tables) put(key, value []byte) error {
	if t.open == nil {
		path := t.fs.PathJoin(t.dir, fmt.Sprintf("%06d.sst", len(t.paths)))
		f, err := t.fs.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		f = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: tableSync})
		t.open, t.bytes, t.paths = sstable.NewWriter(objstorageprovider.NewFileWritable(f), t.options), 0, append(t.paths, path)
	}
	if err := t.open.Set(key, value); err != nil {
		return err
	}
	if t.bytes += len(key) + len(value); t.bytes >= tableBytes {
		return t.end()
	}
	return nil
}

// end ends the last table.
func (t *tables) end() error {
	if t.open == nil {
		return nil
	}
	w := t.open
	t.open = nil
	return w.Close()
}
