package logstore

import "github.com/hashicorp/raft"

// GuardedStable watches every write, and ends the process on any error.
type GuardedStable struct {
	Store raft.StableStore
	Guard
}

func (g *GuardedStable) Set(key, value []byte) error {
	defer g.Begin("write the vote")()
	return g.check("write the vote", g.Store.Set(key, value))
}

func (g *GuardedStable) SetUint64(key []byte, value uint64) error {
	defer g.Begin("write the term")()
	return g.check("write the term", g.Store.SetUint64(key, value))
}

func (g *GuardedStable) Get(key []byte) ([]byte, error) {
	value, err := g.Store.Get(key)
	if IsNotFound(err) {
		return nil, err
	}
	return value, g.check("read the vote", err)
}

func (g *GuardedStable) GetUint64(key []byte) (uint64, error) {
	value, err := g.Store.GetUint64(key)
	if IsNotFound(err) {
		return 0, err
	}
	return value, g.check("read the term", err)
}

// IsNotFound reports a missing key. The stores share no error value, so Raft also compares the
// text.
func IsNotFound(err error) bool { return err != nil && err.Error() == "not found" }
