// Package btree offers B-trees behind an interface. The compiler instantiates every generic type
// that is reachable from a package's imports, so a B-tree in a field of an exported struct would be
// compiled again in each package that uses the struct.
package btree

import "github.com/google/btree"

// Set is a sorted set. Two items are equal if neither is less than the other.
type Set[T any] interface {
	Len() int
	Has(T) bool
	Min() (T, bool)
	ReplaceOrInsert(T) (T, bool)
	Delete(T) (T, bool)
	DeleteMin() (T, bool)
	Ascend(btree.ItemIteratorG[T])
	AscendRange(from, before T, f btree.ItemIteratorG[T])
}

// New returns an empty set whose nodes have up to 2*degree children.
func New[T any](degree int, less func(a, b T) bool) Set[T] { return btree.NewG(degree, less) }
