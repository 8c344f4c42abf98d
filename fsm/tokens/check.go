package tokens

import (
	"bytes"
	"maps"

	"github.com/fanfold/fanfold/fsm/record"
)

// Check compares the tokens, the inter-node key and the removed nodes in memory with the stored
// ones, and verifies that a permanent admin token exists if any token does.
func (c Checker) Check() {
	stored, lasting := 0, false
	set := currentSet(c.M).Load()
	c.M.Stored().Scan([]byte{record.TagToken}, []byte{record.TagToken + 1}, func(k, b []byte) bool {
		t := decodeToken(parseToken(k), b)
		stored++
		lasting = lasting || t.permanentAdmin()
		if set == nil || set.all[t.Name] == nil || !set.all[t.Name].equal(t) || set.bySum[t.Sum] != set.all[t.Name] {
			c.Bad("token %s is stored and not the one in memory", t.Name)
		}
		return true
	})
	if random := decodeNodeKey(c.M.Stored().Get(keyNodes())); set == nil && random != nil || set != nil && !bytes.Equal(random, set.nodeKey) {
		c.Bad("what nodes know each other by is stored and not that in memory")
	}
	if !maps.Equal(storedRemovedNodes(c.M), *memoryOf(c.M).removed.Load()) {
		c.Bad("the stored removed nodes are not those in memory")
	}
	if stored != len(set.List()) || stored > 0 && !lasting {
		c.Bad("%d tokens are stored and %d in memory; one of an admin that does not expire: %v", stored, len(set.List()), lasting)
	}
}
