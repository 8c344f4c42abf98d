package data

import (
	"bytes"
	"errors"
)

// merger makes one sequence, in key order, of the same bucket of several files. Records of equal keys come in the order
// of the files. It is a tournament: a node holds the loser of its match, so that a step plays one match a level.
type merger struct {
	cursors []*cursor
	losers  []int // [0] is the winner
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

// nextBucket opens the next bucket of all files, or bucket by bucket where they are at different ones.
func (m *merger) nextBucket() error {
	for _, c := range m.cursors {
		if err := c.nextBucket(); err != nil {
			return err
		}
	}
	m.play()
	return nil
}

// play plays all matches.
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

// first is the record that comes next; nil at the end of the bucket.
func (m *merger) first() *cursor {
	if len(m.cursors) == 0 {
		return nil
	}
	if c := m.cursors[m.losers[0]]; !c.done {
		return c
	}
	return nil
}

// next drops the first record.
func (m *merger) next() error {
	err := m.cursors[m.losers[0]].next()
	if err == nil {
		m.replay()
	}
	return err
}

// nextOf drops the first record, which has this key, and gives the one that follows if that has it too. As long as it is in the same file, it
// would win all matches again.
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

// replay plays the matches of the file that has won last.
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
