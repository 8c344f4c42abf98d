package data

import (
	"bytes"
	"errors"
)

// merger is a k-way merge of one bucket of several files, in key order. Records with equal keys
// come in file order. It is a loser tree: each node holds the loser of its match, so advancing
// takes one comparison per level.
type merger struct {
	cursors []*cursor
	// losers holds an index into cursors for each node. losers[0] is the overall winner.
	losers []int
}

func newMerger(cursors []*cursor) *merger {
	return &merger{cursors: cursors, losers: make([]int, max(1, len(cursors)))}
}

func (m *merger) adapt(adapt adapter) *merger {
	for _, c := range m.cursors {
		adapt(c)
	}
	return m
}

// nextBucket advances every file to its next bucket. The files need not be at the same bucket
// number.
func (m *merger) nextBucket() error {
	for _, c := range m.cursors {
		if err := c.nextBucket(); err != nil {
			return err
		}
	}
	m.play()
	return nil
}

// play builds the loser tree from scratch.
func (m *merger) play() {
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

// first returns the cursor with the smallest record, or nil at the end of the bucket.
func (m *merger) first() *cursor {
	if len(m.cursors) == 0 {
		return nil
	}
	if c := m.cursors[m.losers[0]]; !c.done {
		return c
	}
	return nil
}

// next advances past the smallest record.
func (m *merger) next() error {
	err := m.cursors[m.losers[0]].next()
	if err == nil {
		m.replay()
	}
	return err
}

// nextOf advances past the smallest record, which must have the given key. It returns the cursor of
// the next record if that has the same key, and otherwise nil. While the key repeats within one
// file, that file would win every match again, so the tree is left as it is.
func (m *merger) nextOf(prefix uint64, key []byte) (*cursor, error) {
	c := m.cursors[m.losers[0]]
	if err := c.next(); err != nil {
		return nil, err
	}
	if c.has(prefix, key) {
		return c, nil
	}
	m.replay()
	if c = m.cursors[m.losers[0]]; c.has(prefix, key) {
		return c, nil
	}
	return nil, nil
}

func (c *cursor) has(prefix uint64, key []byte) bool {
	return c.prefix == prefix && !c.done && len(c.key) == len(key) && (len(key) <= 8 || bytes.Equal(c.key, key))
}

// replay restores the tree after the winner's cursor has advanced.
func (m *merger) replay() {
	winner := m.losers[0]
	for node := (len(m.cursors) + winner) / 2; node > 0; node /= 2 {
		if other := m.losers[node]; m.cursors[other].before(m.cursors[winner]) {
			m.losers[node], winner = winner, other
		}
	}
	m.losers[0] = winner
}

func (m *merger) close() (err error) {
	for _, c := range m.cursors {
		err = errors.Join(err, c.close())
	}
	return err
}

func (c *cursor) before(other *cursor) bool {
	switch {
	case c.done || other.done:
		return !c.done
	case c.prefix != other.prefix:
		return c.prefix < other.prefix
	}
	if order := bytes.Compare(c.key, other.key); order != 0 {
		return order < 0
	}
	return c.number < other.number
}
