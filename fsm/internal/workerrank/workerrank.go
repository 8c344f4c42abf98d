// Package workerrank keeps interchangeable workers sorted by their free capacity.
//
// Comparing all workers for every task costs too much in a fleet of thousands. But a fleet consists
// of many copies of a few programs, and of the copies of one program the first in rank shows if
// any can take a task. So the dispatcher compares one worker of each pool. The price is an update
// of a tree whenever a worker's capacity changes.
//
// Nothing here is stored, and the package is not safe for concurrent use.
package workerrank

import (
	"cmp"
	"crypto/sha256"
	"math"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/btree"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Key identifies what the members of a pool have in common.
type Key [sha256.Size]byte

// KeyOf returns the key for a name and some sorted sets of IDs.
func KeyOf(name string, sets ...[]uint32) Key {
	e := record.NewEncoder(64)
	e.Str(name)
	for _, set := range sets {
		e.Uint(uint64(len(set)))
		for _, id := range set {
			e.Uint(uint64(id))
		}
	}
	return sha256.Sum256(e)
}

// Rank orders workers: the one with the most idle slots comes first, then the one that can take
// the most tasks, then the one with the lowest ID.
type Rank struct {
	Idle uint32 // slots in which a task would start at once
	Free uint32 // tasks that the worker can take, including prefetched ones
	ID   uint64
}

// Top comes before the rank of every worker.
var Top = Rank{Idle: math.MaxUint32}

// Before reports whether r is served before o.
func (r Rank) Before(o Rank) bool {
	if r.Idle != o.Idle {
		return r.Idle > o.Idle
	}
	return cmp.Or(cmp.Compare(o.Free, r.Free), cmp.Compare(r.ID, o.ID)) < 0
}

// Pool is a set of workers with the same key.
type Pool[T any] struct {
	// Model is a present or former member, which shows what all members have in common.
	Model T
	// Health is maintained by the members.
	Health Health

	key     Key
	members int
	// The members that can take a task. The first is outside the tree, so that a pool of one
	// needs no tree operations. It is zero if there is none.
	first entry[T]
	rest  btree.Set[entry[T]]
}

type entry[T any] struct {
	rank   Rank
	worker T
}

func (p *Pool[T]) add(e entry[T]) {
	if p.first.rank.Free == 0 || e.rank.Before(p.first.rank) {
		e, p.first = p.first, e
	}
	if e.rank.Free > 0 {
		p.rest.ReplaceOrInsert(e)
	}
}

func (p *Pool[T]) remove(r Rank) {
	switch {
	case r.Free == 0:
	case r == p.first.rank:
		p.first, _ = p.rest.DeleteMin()
	default:
		p.rest.Delete(entry[T]{rank: r})
	}
}

// First returns the first worker that can take a task.
func (p *Pool[T]) First() (worker T, ok bool) { return p.first.worker, p.first.rank.Free > 0 }

// FirstFrom is like First, but skips the workers that rank before r.
func (p *Pool[T]) FirstFrom(r Rank) (worker T, ok bool) {
	if !p.first.rank.Before(r) {
		return p.First()
	}
	if p.rest.Len() == 0 {
		return worker, false
	}
	return p.seek(r)
}

// seek searches the tree. It is a function of its own because its results escape to the heap.
func (p *Pool[T]) seek(r Rank) (worker T, ok bool) {
	p.rest.AscendRange(entry[T]{rank: r}, entry[T]{}, func(e entry[T]) bool {
		worker, ok = e.worker, true
		return false
	})
	return worker, ok
}

// Free yields the workers that can take a task, in the order of their ranks.
func (p *Pool[T]) Free(yield func(T) bool) {
	if worker, ok := p.First(); ok && yield(worker) {
		p.rest.Ascend(func(e entry[T]) bool { return yield(e.worker) })
	}
}

// List holds the pools that serve one queue.
type List[T any] []*Pool[T]

// Member is a worker's place in a pool. The zero value is in no pool.
type Member[T any] struct {
	pool *Pool[T]
	rank Rank
}

// Join adds m, without capacity, to the pool with the given key. If there is no such pool, it adds
// a new one to the lists. Precondition: members with equal keys pass the same lists, in any order.
//
// As a method, it would compile a B-tree in every package that can reach a Member.
func Join[T any](m *Member[T], key Key, lists ...*List[T]) {
	if i := slices.IndexFunc(*lists[0], func(p *Pool[T]) bool { return p.key == key }); i >= 0 {
		m.pool = (*lists[0])[i]
	} else {
		m.pool = &Pool[T]{key: key, rest: btree.New(8, func(x, y entry[T]) bool { return x.rank.Before(y.rank) })}
		for _, l := range lists {
			*l = append(*l, m.pool)
		}
	}
	m.pool.members++
}

// Leave undoes Join. The last member also removes the pool from the lists.
func (m *Member[T]) Leave(lists ...*List[T]) {
	p := m.pool
	p.remove(m.rank)
	*m = Member[T]{}
	p.members--
	if p.members > 0 {
		return
	}
	for _, l := range lists {
		*l = slices.DeleteFunc(*l, func(o *Pool[T]) bool { return o == p })
	}
}

// Pool returns the pool that m has joined, or nil.
func (m *Member[T]) Pool() *Pool[T] { return m.pool }

// Rank returns the rank of the latest Update.
func (m *Member[T]) Rank() Rank { return m.rank }

// Update records a worker's current rank. It does nothing for a member that is in no pool.
func (m *Member[T]) Update(worker T, r Rank) {
	if m.pool == nil || r == m.rank {
		return
	}
	m.pool.remove(m.rank)
	if r.Free > 0 {
		m.pool.add(entry[T]{r, worker})
	}
	m.rank = r
}
