package cluster

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// TestNode_LogIsCutByBytes: entries far below the threshold by number, and above it by bytes, do not
// let the log grow, and the node comes back from what is left.
func TestNode_LogIsCutByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 1))
		w := newWorld(t, "n1")
		small := func(c *Config) { c.LogBytes = 1 << 20 }
		w.start("n1", small)
		n := w.leader("n1")
		doc := []byte(`"` + strings.Repeat("x", 200_000) + `"`)
		for i := range doc[1 : len(doc)-1] {
			doc[1+i] = 'a' + byte(rng.IntN(26)) // or it would hardly need room in the log
		}
		var jobs []fsm.JobID
		for range 40 { // 8 MB
			e, _ := n.Leading()
			id := fsm.JobID(ulid.Make())
			_, _, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{{Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: doc}}})
			if err != nil {
				t.Fatal(err)
			}
			jobs = append(jobs, id)
			synctest.Wait()
		}
		w.until("the log is cut", func() bool {
			s := n.Status()
			return (s.LastLogIndex-s.FirstLogIndex)*200_000 < 2<<20
		})
		w.checkLog("n1")
		if err := w.stop("n1"); err != nil {
			t.Fatal(err)
		}
		w.start("n1", small)
		w.leader("n1")
		for _, id := range jobs {
			if !w.hasJob("n1", id) {
				t.Errorf("job %s is lost", id)
			}
		}
	})
}
