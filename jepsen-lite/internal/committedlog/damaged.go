package committedlog

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/fanfold/fanfold/cluster"
)

// Damaged is what could be read of a damaged log.
type Damaged struct {
	Name string
	// Read is the number of committed entries that were read before the first error.
	Read int
	// Ended is the error that stopped the reading, or "" if it reached the end.
	Ended string
	// Wrong describes the entries that were returned but differ from the committed ones.
	Wrong []string
}

// damagedReadTimeout limits the reading, because the pages of a damaged file may form a cycle.
const damagedReadTimeout = 20 * time.Second

// ReadDamaged reads damaged logs and appends the results to l.Damaged. Each directory has the
// layout of a node's data directory.
func (l *Ledger) ReadDamaged(ctx context.Context, dirs []string) {
	for _, dir := range dirs {
		l.Damaged = append(l.Damaged, readDamaged(ctx, dir, l.whole))
	}
}

// readDamaged reads a damaged log as a node does, and compares it with the committed entries. It
// skips entries with a different term, which may never have been committed.
func readDamaged(ctx context.Context, dir string, whole map[uint64]cluster.LogRecord) Damaged {
	ctx, cancel := context.WithTimeout(ctx, damagedReadTimeout)
	defer cancel()
	done := make(chan Damaged, 1)
	go func() {
		d := Damaged{Name: filepath.Base(dir)}
		defer func() { done <- d }()
		defer func() {
			if v := recover(); v != nil {
				d.Ended = fmt.Sprint("panic: ", v)
			}
		}()
		defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // a page may point outside the file
		err := cluster.WalkLog(ctx, dir, func(e cluster.LogRecord) error {
			switch want, ok := whole[e.Index]; {
			case !ok || want.Term != e.Term:
			case sumOf(e) != sumOf(want):
				d.Wrong = append(d.Wrong, fmt.Sprintf("%s: the entry at index %d, term %d, differs from the committed one", d.Name, e.Index, e.Term))
			default:
				d.Read++
			}
			return nil
		})
		if err != nil {
			d.Ended = err.Error()
		}
	}()
	select {
	case d := <-done:
		return d
	case <-ctx.Done():
		return Damaged{Name: filepath.Base(dir), Ended: "reading it timed out"}
	}
}
