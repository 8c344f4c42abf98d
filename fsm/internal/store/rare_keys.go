package store

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm/internal/rarekeyindex"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// rareKeys has an index for each of rarekeyindex.Tags.
type rareKeys struct {
	clock   atomic.Uint64
	indexes [len(rarekeyindex.Tags)]*rarekeyindex.Index
}

func newRareKeys() *rareKeys {
	r := new(rareKeys)
	for i, tag := range rarekeyindex.Tags {
		r.indexes[i] = rarekeyindex.New(tag, &r.clock)
	}
	return r
}

// note records a commit. Deleted ranges need no record, because an index may list too many keys.
func (r *rareKeys) note(sorted []*Change) {
	start := func(tag byte) int {
		return sort.Search(len(sorted), func(i int) bool { return sorted[i].Key[0] >= tag })
	}
	for i, tag := range rarekeyindex.Tags {
		if changes := sorted[start(tag):start(tag+1)]; len(changes) > 0 {
			r.indexes[i].Note(len(changes), func(n int) (string, []byte, bool) {
				return changes[n].Key, changes[n].Value, changes[n].Deleted
			})
		}
	}
}

// IndexRareKeys keeps Reader.Select fast. The first call reads every job and timer, and later ones
// about as many as were written in between. It runs beside commits.
func (s *Store) IndexRareKeys(ctx context.Context) error {
	scan := func(low, high []byte, f func(key, value []byte) bool) (err error) {
		snapshot, err := s.Snapshot()
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, snapshot.Close()) }()
		defer record.Catch(&err)
		snapshot.StopWith(ctx)
		snapshot.Scan(low, high, f)
		return nil
	}
	for _, x := range s.rare.indexes {
		if err := x.Refresh(scan); err != nil {
			return err
		}
	}
	return nil
}

// Selection describes keys in [Low, High), which is within one of rarekeyindex.Tags.
type Selection struct {
	Low, High []byte
	Classes   rarekeyindex.Classes // 0: all keys
	Reverse   bool
}

// Select is like Scan, but may skip the keys that have none of the classes. It need not, so f has
// to check each key.
func (r Reader) Select(s Selection, f func(key, value []byte) bool) {
	it := r.iterate(s.Low, s.High).(*pebble.Iterator)
	defer func() { record.Must(it.Close()) }()
	visit := func() bool {
		r.step()
		value, err := it.ValueAndErr()
		record.Must(err)
		return f(it.Key(), value)
	}
	first, next := it.First, it.Next
	if s.Reverse {
		first, next = it.Last, it.Prev
	}
	read := func(span rarekeyindex.Span) (more bool) {
		defer func() { record.Must(it.Error()) }() // the next seek would forget it
		if span.High == "" {
			it.SetBounds([]byte(span.Low), []byte(span.Low+"\x00"))
			return !it.First() || visit()
		}
		it.SetBounds([]byte(span.Low), []byte(span.High))
		for ok := first(); ok; ok = next() {
			if !visit() {
				return false
			}
		}
		return true
	}
	snapshot, versioned := r.from.(*snapshotSource)
	if !versioned || s.Classes == 0 {
		read(rarekeyindex.Span{Low: string(s.Low), High: string(s.High)})
		return
	}
	index := snapshot.store.rare.indexes[slices.Index(rarekeyindex.Tags[:], s.Low[0])]
	index.Spans(string(s.Low), string(s.High), s.Classes, snapshot.version, s.Reverse)(read)
}
