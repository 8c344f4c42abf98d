package wal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// mark is the high-water mark: a file beside the segments that records a position up to which the
// log was synced. A log that ends before it is corrupt, not torn.
//
// It is overwritten in place after each append is synced. It is not synced itself, because that
// would double the cost of an append. So it is exact after the process exits or crashes, and after
// a power failure it is as stale as the page cache allows, about half a minute.
//
//	 0  checksum of bytes 4 to 23
//	 4  format version, 4 bytes
//	 8  segment number
//	16  offset in the segment
//
// A mark with a bad checksum is ignored, because a power failure can leave anything in the sector
// being written.
type mark struct {
	file vfs.File // nil if the log is read-only or the file is not open
	last position
	buf  [markBytes]byte
}

const (
	markName    = "synced"
	markBytes   = 24
	markVersion = 1
)

// before reports whether p precedes q.
func (p position) before(q position) bool {
	return p.segment < q.segment || (p.segment == q.segment && p.at < q.at)
}

// openMark reads the mark, and creates the file if it is missing.
func (l *Log) openMark() error {
	path := l.fs.PathJoin(l.dir, markName)
	file, err := l.fs.Open(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return fmt.Errorf("wal: %w", err)
	default:
		content, err := readAll(file)
		if err = errors.Join(err, file.Close()); err != nil {
			return fmt.Errorf("wal: read %s: %w", markName, err)
		}
		if l.mark.last, err = parseMark(content); err != nil {
			return err
		}
	}
	if l.o.ReadOnly {
		return nil
	}
	if l.mark.file, err = l.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified); err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	return nil
}

func parseMark(b []byte) (position, error) {
	if len(b) < markBytes || crc32.Checksum(b[4:markBytes], castagnoli) != le.Uint32(b) {
		return position{}, nil
	}
	if v := le.Uint32(b[4:]); v != markVersion {
		return position{}, fmt.Errorf("wal: %s has format %d; this binary supports %d", markName, v, markVersion)
	}
	p := position{le.Uint64(b[8:]), int64(le.Uint64(b[16:]))}
	if p.at < 0 {
		return position{}, fmt.Errorf("%w: %s has the invalid offset %d", ErrCorrupt, markName, p.at)
	}
	return p, nil
}

// set records that the log is synced up to a position.
func (m *mark) set(to position) error {
	b := &m.buf
	le.PutUint32(b[4:], markVersion)
	le.PutUint64(b[8:], to.segment)
	le.PutUint64(b[16:], uint64(to.at))
	le.PutUint32(b[:], crc32.Checksum(b[4:], castagnoli))
	if _, err := m.file.WriteAt(b[:], 0); err != nil {
		return fmt.Errorf("wal: write %s: %w", markName, err)
	}
	m.last = to
	return nil
}

func (m *mark) sync() error {
	if err := m.file.Sync(); err != nil {
		return fmt.Errorf("wal: sync %s: %w", markName, err)
	}
	return nil
}

// close syncs the mark, so that it is exact after a clean shutdown.
func (m *mark) close() error {
	if m.file == nil {
		return nil
	}
	return errors.Join(m.sync(), m.file.Close())
}
