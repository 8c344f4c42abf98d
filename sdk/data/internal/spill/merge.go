package spill

import (
	"bytes"
	"errors"
)

// Merger is a k-way merge of one bucket of several files, in key order. Records with equal keys
// come in file order. It is a loser tree: each node holds the loser of its match, so advancing
// takes one comparison per level.
type Merger struct {
	cursors []*Cursor
	// losers holds an index into cursors for each node. losers[0] is the overall winner.
	losers []int
}

// NewMerger returns a merger over the cursors. Call NextBucket before First.
func NewMerger(cursors []*Cursor) *Merger {
	return &Merger{cursors: cursors, losers: make([]int, max(1, len(cursors)))}
}

// WriteBuckets calls write for each of the next n buckets.
func (m *Merger) WriteBuckets(w *Writer, n int, write func(*Merger, *Writer) error) error {
	for range n {
		if err := m.NextBucket(); err != nil {
			return err
		}
		if err := write(m, w); err != nil {
			return err
		}
		if err := w.EndBucket(); err != nil {
			return err
		}
	}
	return nil
}

// NextBucket advances every file to its next bucket. The files need not be at the same bucket
// number.
func (m *Merger) NextBucket() error {
	for _, c := range m.cursors {
		if err := c.nextBucket(); err != nil {
			return err
		}
	}
	m.play()
	return nil
}

// play builds the loser tree from scratch.
func (m *Merger) play() {
	k := len(m.cursors)
	winners := make([]int, 2*k)
	for i := range k {
		winners[k+i] = i
	}
	for node := k - 1; node > 0; node-- {
		a, b := winners[2*node], winners[2*node+1]
		if m.cursors[b].before(m.cursors[a]) {
			a, b = b, a
		}
		winners[node], m.losers[node] = a, b
	}
	if k > 0 {
		m.losers[0] = winners[1]
	}
}

// First returns the cursor with the smallest record, or nil at the end of the bucket.
func (m *Merger) First() *Cursor {
	if len(m.cursors) == 0 {
		return nil
	}
	if c := m.cursors[m.losers[0]]; !c.done {
		return c
	}
	return nil
}

// Next advances past the smallest record.
func (m *Merger) Next() error {
	err := m.cursors[m.losers[0]].next()
	if err == nil {
		m.replay()
	}
	return err
}

// NextOf advances past the smallest record, which must have the given key. It returns the cursor of
// the next record if that has the same key, and otherwise nil. While the key repeats within one
// file, that file would win every match again, so the tree is left as it is.
func (m *Merger) NextOf(prefix uint64, key []byte) (*Cursor, error) {
	c := m.cursors[m.losers[0]]
	if err := c.next(); err != nil {
		return nil, err
	}
	if c.has(prefix, key) {
		return c, nil
	}
	m.replay()
	c = m.cursors[m.losers[0]]
	if c.has(prefix, key) {
		return c, nil
	}
	return nil, nil
}

func (c *Cursor) has(prefix uint64, key []byte) bool {
	return c.Prefix == prefix && !c.done && len(c.Key) == len(key) && (len(key) <= 8 || bytes.Equal(c.Key, key))
}

// replay restores the tree after the winner's cursor has advanced.
func (m *Merger) replay() {
	winner := m.losers[0]
	for node := (len(m.cursors) + winner) / 2; node > 0; node /= 2 {
		if other := m.losers[node]; m.cursors[other].before(m.cursors[winner]) {
			m.losers[node], winner = winner, other
		}
	}
	m.losers[0] = winner
}

func (m *Merger) Close() (err error) {
	for _, c := range m.cursors {
		err = errors.Join(err, c.close())
	}
	return err
}

func (c *Cursor) before(other *Cursor) bool {
	switch {
	case c.done || other.done:
		return !c.done
	case c.Prefix != other.Prefix:
		return c.Prefix < other.Prefix
	}
	if order := bytes.Compare(c.Key, other.Key); order != 0 {
		return order < 0
	}
	return c.Number < other.Number
}
