//go:build full

package cluster

import (
	"encoding/base64"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Submissions take almost no virtual time, so they outrun the measurements of the disks.
func TestIntake_ASmallDiskRejectsAFloodAndRecoversAfterAPurge(t *testing.T) {
	if testing.Short() {
		t.Skip("takes a minute under the race detector")
	}
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		disks := map[string]tinyDisk{}
		for _, id := range ids {
			w.start(id, func(c *Config) {
				disks[id] = tinyDisk{vfs.NewMem(), c.DataDir} // a crashable one would copy a file at each sync
				c.FS, c.CheckInvariants = disks[id], false
			})
		}
		leader := w.leader(ids...)
		w.submit(leader)
		time.Sleep(3 * peerPollInterval)
		e, _ := leader.Leading()
		random, raw := rand.NewChaCha8([32]byte{}), make([]byte, 150_000)
		var jobs []fsm.JobID
		accepts := func() bool {
			_, _ = random.Read(raw)
			id, input := fsm.JobID(ulid.Make()), `"`+base64.StdEncoding.EncodeToString(raw)+`"`
			answers, _, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{{
				Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(input)},
			}})
			if err != nil {
				t.Fatal(err)
			}
			if answers[0].Refusal == nil {
				jobs = append(jobs, id)
			}
			return answers[0].Refusal == nil
		}
		// The status follows the last measurement, and a rejection also counts what was written since.
		for round := 0; accepts() || (leader.Status().Disk.Rejecting == "" && round < 100); time.Sleep(3 * peerPollInterval) {
			round++
			for accepts() {
				if len(jobs)*200_000 > tinyDiskBytes*7/8 {
					t.Fatalf("accepted %d jobs of 200 kB", len(jobs))
				}
			}
		}
		if s := leader.Status().Disk; len(jobs)*200_000 < tinyDiskBytes/2 || s.Rejected == 0 || s.Rejecting == "" {
			t.Fatalf("after %d jobs of 200 kB the leader reports %+v", len(jobs), s)
		}

		for _, id := range jobs {
			if _, _, err := e.Cancel(w.ctx, id, ""); err != nil {
				t.Fatal(err)
			}
			if _, err := e.Purge(w.ctx, id); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		for id, d := range disks {
			if used := d.size(d.root); used > tinyDiskBytes/8 {
				t.Errorf("%s uses %d bytes two minutes after the purge", id, used)
			}
		}
		if !accepts() {
			t.Error("submissions did not resume")
		}
	})
}
