package cluster

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// submitLarge submits jobs of about 100 KB that do not compress well.
func (w *world) submitLarge(leader *testNode, count int) (jobs []fsm.JobID) {
	w.t.Helper()
	noise := make([]byte, 75_000)
	rand.NewChaCha8([32]byte{}).Read(noise)
	input, _ := json.Marshal(noise)
	e, _ := leader.Leading()
	for range count {
		id := fsm.JobID(ulid.Make())
		job := &fsmpb.SubmitJob{Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: input}}
		if _, _, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{job}); err != nil {
			w.t.Fatal(err)
		}
		jobs = append(jobs, id)
		synctest.Wait()
	}
	return jobs
}

func (n *testNode) logSize() (entries, bytes int) {
	var entry raft.Log
	for index, _ := n.logs.FirstIndex(); n.logs.GetLog(index, &entry) == nil; index++ {
		entries++
		bytes += len(entry.Data)
	}
	return entries, bytes
}

func smallLog(c *Config) { c.LogBytes = 1 << 20 }

func TestLog_StaysWithinItsLimitsAcrossRestarts(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(c *Config, dir string)
	}{
		{name: "bytes", change: func(c *Config, _ string) { smallLog(c) }},
		{name: "bytes in a WAL", change: func(c *Config, dir string) {
			smallLog(c)
			c.OpenLogs = func(string) (LogStores, error) { return WALLogs(dir) }
		}},
		{name: "entries", change: func(c *Config, _ string) {
			c.SnapshotThreshold = 10
			c.TrailingLogs = 1
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				for run := range 5 {
					n := w.start("n1", func(c *Config) { test.change(c, dir) })
					w.submitLarge(w.leader("n1"), 4)
					if entries, bytes := n.logSize(); bytes > 1<<20 {
						t.Fatalf("run %d: the log has %d entries of %d bytes", run, entries, bytes)
					}
					if err := w.stop("n1"); err != nil {
						t.Fatal(err)
					}
				}
			})
		})
	}
}

// Most of this log is not flushed at the start, so it can go only when it was applied again.
func TestLog_AnOversizedOneShrinksAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("n1")
		jobs := w.submitLarge(w.leader("n1"), 20)
		w.crash("n1", true, nil)
		n := w.start("n1", smallLog)
		w.leader("n1")
		w.until("the log has shrunk", func() bool {
			_, bytes := n.logSize()
			return bytes < 1<<20
		})
		w.crash("n1", true, nil)
		w.start("n1", smallLog)
		w.leader("n1")
		for _, job := range jobs {
			if !w.hasJob("n1", job) {
				t.Errorf("job %s is lost", job)
			}
		}
	})
}
