package dag

import "math/bits"

// Tree is the shape of a fold. Every node has FanIn children, except that the last node of a level
// has the remainder. The children of level 1 are the leaves, those of level n+1 are the nodes of
// level n, and the single node of the last level is the root.
//
// The shape is computed from two numbers and is never stored. A node can run as soon as its own
// children are done, so a fold can start before its map has finished.
type Tree struct {
	// Leaves is the number of values to reduce. If it is 0, the tree is one node without children.
	Leaves uint64
	// FanIn is at least 2; 0 means DefaultFanIn, and 1 is taken as 2.
	FanIn uint32
}

// Node is one task of a fold.
type Node struct {
	// Level counts from 1, next to the leaves.
	Level int
	// Index counts from 0 within the level.
	Index uint64
}

// nodeIndexBits is the width of Index in a shard number. Shard numbers are stored, so it must never
// change.
const nodeIndexBits = 48

// Shard is the number under which the node's task is stored: level<<48 | index.
func (n Node) Shard() uint64 { return uint64(n.Level)<<nodeIndexBits | n.Index }

// NodeOf is the node of a shard number made by Shard.
func NodeOf(shard uint64) Node {
	return Node{Level: int(shard >> nodeIndexBits), Index: shard & (1<<nodeIndexBits - 1)}
}

func (t Tree) fanIn() uint64 {
	switch t.FanIn {
	case 0:
		return DefaultFanIn
	case 1:
		return 2
	}
	return uint64(t.FanIn)
}

// Levels is the number of levels, at least 1.
func (t Tree) Levels() int {
	levels := 1
	for width := t.Width(1); width > 1; levels++ {
		width = divideUp(width, t.fanIn())
	}
	return levels
}

// Width returns the number of nodes on a level. Level 0 is the leaves, and levels above the root
// have width 1.
func (t Tree) Width(level int) uint64 {
	width := t.Leaves
	for range level {
		width = divideUp(width, t.fanIn())
		if width <= 1 {
			return 1
		}
	}
	return width
}

// Children returns the range of a node's children: leaves for a node on level 1, and otherwise
// nodes of the level below. A node outside the tree has none.
func (t Tree) Children(n Node) (first uint64, count uint32) {
	below := t.Width(n.Level - 1)
	over, first := bits.Mul64(n.Index, t.fanIn())
	if n.Level < 1 || over != 0 || first >= below {
		return 0, 0
	}
	return first, uint32(min(below-first, t.fanIn()))
}

// Parent returns the node that consumes n's value. ok is false for the root.
func (t Tree) Parent(n Node) (parent Node, ok bool) {
	if n.Level >= t.Levels() {
		return Node{}, false
	}
	return Node{Level: n.Level + 1, Index: n.Index / t.fanIn()}, true
}

// Root is the node whose value is the fold's result.
func (t Tree) Root() Node { return Node{Level: t.Levels()} }

func divideUp(n, by uint64) uint64 {
	if n == 0 {
		return 0
	}
	return (n-1)/by + 1
}
