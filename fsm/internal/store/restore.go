package store

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Restore builds a store from a snapshot stream in the new directory dir, verifies it, and passes
// it to load. After an error, such as a full disk, it removes the directory.
//
// The keys arrive in order, so they are written as tables that Pebble ingests. Committing them
// would write each at least twice, and on a full disk Pebble would retry the flush forever.
func Restore(fs vfs.FS, dir string, r io.Reader, o Options, load func(*Store) error) (meta SnapshotMeta, err error) {
	s, po, err := open(fs, dir, o, false)
	if err == nil {
		if meta, err = fill(s, po, fs, dir, r); err == nil {
			err = load(s)
		}
		if err == nil {
			s.health.live.Store(true)
			return meta, nil
		}
		err = errors.Join(err, s.Close())
	}
	return SnapshotMeta{}, errors.Join(fmt.Errorf("fsm: restore: %w", err), fs.RemoveAll(dir))
}

func fill(s *Store, po *pebble.Options, fs vfs.FS, dir string, r io.Reader) (meta SnapshotMeta, err error) {
	defer record.Catch(&err)
	db := pebbleOf(s)
	t := &tableWriter{fs: fs, dir: fs.PathJoin(dir, "received"), options: po.MakeWriterOptions(len(po.Levels)-1, db.TableFormat())}
	if err := fs.MkdirAll(t.dir, 0o700); err != nil {
		return meta, err
	}
	meta, err = restore(t, bufio.NewReaderSize(r, 64<<10), s.opts.Background)
	if err = errors.Join(err, t.closeTable()); err != nil {
		return meta, err
	}
	return meta, errors.Join(db.Ingest(context.Background(), t.paths), s.health.firstError(), fs.RemoveAll(t.dir))
}

// readMeta reads the start of a snapshot, up to its first key.
func readMeta(r *bufio.Reader) (w SnapshotMeta, err error) {
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(r, magic); err != nil || string(magic) != snapshotMagic {
		return w, fmt.Errorf("%w (it does not begin as a snapshot of version 1 does)", ErrSnapshot)
	}
	head, err := readBlock(r)
	if err != nil {
		return w, err
	}
	d := record.NewDecoder("snapshot header", head)
	w = SnapshotMeta{Index: d.Uint(), Term: d.Uint(), ConfigurationIndex: d.Uint()}
	w.Configuration = bytes.Clone(d.Bytes())
	d.End()
	return w, nil
}

// PeekState returns the machine record of a snapshot, which is its first key, or nil if it has
// none. It does not verify the rest.
func PeekState(from io.Reader) (state []byte, err error) {
	defer record.Catch(&err)
	r := bufio.NewReader(from)
	if _, err := readMeta(r); err != nil {
		return nil, err
	}
	block, err := readBlock(r)
	if err != nil {
		return nil, err
	}
	d := &record.Decoder{Rest: block, What: "snapshot"}
	if k, v := d.Bytes(), d.Bytes(); !d.Bad && bytes.Equal(k, record.KeyState()) {
		return v, nil
	}
	return nil, nil
}

func restore(t *tableWriter, r *bufio.Reader, background func(func())) (w SnapshotMeta, err error) {
	if w, err = readMeta(r); err != nil {
		return w, err
	}
	if w.Configuration != nil {
		t.configuration = EncodeConfiguration(w.ConfigurationIndex, w.Configuration)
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
		return w, fmt.Errorf("%w (it has %d keys with hash %s, and says %d with %s)",
			ErrSnapshot, count, hash.sum(), wantCount, wantHash)
	}
	return w, t.putConfiguration()
}

func restoreBlock(t *tableWriter, block []byte) (n uint64, err error) {
	d := &record.Decoder{Rest: block, What: "snapshot"}
	for len(d.Rest) > 0 && !d.Bad {
		k, v := d.Bytes(), d.Bytes()
		if d.Bad || len(k) == 0 {
			return 0, fmt.Errorf("%w (a block does not parse)", ErrSnapshot)
		}
		n++
		if k[0] > record.TagConf {
			if err := t.putConfiguration(); err != nil {
				return n, err
			}
		}
		if err := t.put(k, v); err != nil {
			return n, err
		}
	}
	return n, nil
}

// blockHash hashes a block while it is written and the next is read. On a CPU without SHA
// instructions, hashing is a third of the work.
type blockHash struct {
	of         stateHash
	background func(func())
	busy       sync.WaitGroup
}

func (h *blockHash) add(block []byte) {
	h.busy.Wait()
	h.busy.Add(1)
	work := func() {
		defer h.busy.Done()
		for d := (&record.Decoder{Rest: block}); len(d.Rest) > 0 && !d.Bad; { // restoreBlock reports a bad block
			if k, v := d.Bytes(), d.Bytes(); len(k) > 0 {
				h.of.add(k, v)
			}
		}
	}
	h.background(work)
}

func (h *blockHash) sum() string {
	h.busy.Wait()
	return h.of.sum()
}
