package txn

import (
	"encoding/binary"
	"testing"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// IsNew must never return true for a job that exists, because that job would be created twice.
func TestRecent_NeverDeniesAJobThatWasCreated(t *testing.T) {
	id := func(n uint64) (id record.JobID) {
		binary.BigEndian.PutUint64(id[:], n)
		return id
	}
	testrun.Check(t, func(r *rapid.T) {
		known, created := recentJobIDs{Floor: id(1000)}, map[uint64]bool{}
		at, spread := uint64(1000), rapid.Uint64Range(1, 5000).Draw(r, "spread")
		seed := rapid.Uint64().Draw(r, "seed")
		for range 3 * maxRecentIDs {
			seed = seed*6364136223846793005 + 1442695040888963407
			at++
			n := at - min(at, seed>>33%spread)
			if created[n] && known.IsNew(id(n)) {
				r.Fatalf("job %d was created and is denied", n)
			}
			if n > 1000 {
				known.Add(id(n))
				created[n] = true
			}
		}
	})
}
