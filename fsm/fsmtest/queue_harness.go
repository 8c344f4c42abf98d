package fsmtest

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// DrainQ returns the command that makes a queue reject new jobs.
func DrainQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_DrainQueue{DrainQueue: &fsmpb.DrainQueue{Namespace: "default", Queue: q}}}
}

// UndrainQ returns the command that makes a drained queue accept jobs again.
func UndrainQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_UndrainQueue{UndrainQueue: &fsmpb.UndrainQueue{Namespace: "default", Queue: q}}}
}

// PurgeQ returns the command that cancels the jobs waiting in a queue.
func PurgeQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PurgeQueue{PurgeQueue: &fsmpb.PurgeQueue{Namespace: "default", Queue: q}}}
}

// PauseQ returns the command that pauses a queue.
func PauseQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_PauseQueue{PauseQueue: &fsmpb.PauseQueue{Namespace: "default", Queue: q}}}
}

// ResumeQ returns the command that resumes a paused queue.
func ResumeQ(q string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ResumeQueue{ResumeQueue: &fsmpb.ResumeQueue{Namespace: "default", Queue: q}}}
}

// SetQ wraps c in a command for the namespace "default".
func SetQ(c *fsmpb.SetQueue) *fsmpb.Command {
	c.Namespace = "default"
	return &fsmpb.Command{Kind: &fsmpb.Command_SetQueue{SetQueue: c}}
}

// Queues pauses, drains, purges or reconfigures the queue "default". It never leaves the queue
// paused, because Settle needs every job to finish.
func (s *Script) Queues(t *rapid.T) {
	if _, ok := s.H.M.Names.QueueIDs[[2]string{"default", "default"}]; !ok {
		t.Skip()
	}
	s.retains = true
	keep := func(name string) *fsmpb.Retention {
		return &fsmpb.Retention{
			AgeMs: rapid.SampledFrom([]int64{0, 0, 500}).Draw(t, name+" age"),
			Count: rapid.SampledFrom([]uint64{0, 0, 1, 3}).Draw(t, name+" count"),
			Bytes: rapid.SampledFrom([]uint64{0, 0, 20}).Draw(t, name+" bytes"),
		}
	}
	switch rapid.IntRange(0, 5).Draw(t, "what") {
	case 0:
		s.Apply(PauseQ("default"))
		if n := len(s.Apply().Grants); n > 0 {
			t.Fatalf("a paused queue granted %d leases", n)
		}
		s.Apply(ResumeQ("default"))
	case 1:
		s.Apply(DrainQ("default"))
		s.Apply(UndrainQ("default"))
	case 2:
		s.Apply(PurgeQ("default"))
	case 3:
		s.Apply(SetQ(&fsmpb.SetQueue{Queue: "default", Success: keep("success"), Canceled: keep("canceled")}))
	case 4:
		s.Apply(SetQ(&fsmpb.SetQueue{Queue: "default", Failure: keep("failure"), Budget: &fsmpb.Budget{Jobs: 1000}}))
	case 5: // turning retention off and on restarts its scan
		s.Apply(SetQ(&fsmpb.SetQueue{Queue: "default", Success: &fsmpb.Retention{}, Failure: &fsmpb.Retention{}}),
			SetQ(&fsmpb.SetQueue{Queue: "default", Failure: &fsmpb.Retention{Count: 2}}))
	}
}

// dropRetired forgets the finished jobs that retention has purged. A missing job that had not
// finished stays in the list, so that Check reports it as lost.
func (s *Script) dropRetired() {
	v := s.H.M.View()
	defer v.Close()
	s.jobs = slices.DeleteFunc(s.jobs, func(id record.JobID) bool {
		_, _, err := v.JobHead(id)
		_, ended := s.ended[id]
		if gone := err != nil && ended; gone {
			delete(s.ended, id)
			s.purged = append(s.purged, s.names[id])
			return true
		}
		return false
	})
}

// parseSetQueue parses the directive setqueue.
func parseSetQueue(d *datadriven.TestData, queue string) *fsmpb.Command {
	c := &fsmpb.SetQueue{Queue: queue}
	numbers := func(name string) (n [3]int64, ok bool) {
		parts := strings.Split(arg(d, name), ",")
		for i := range parts {
			n[i], _ = strconv.ParseInt(parts[i], 10, 64)
		}
		return n, arg(d, name) != ""
	}
	for name, to := range map[string]**fsmpb.Retention{"success": &c.Success, "failure": &c.Failure, "canceled": &c.Canceled} {
		if n, ok := numbers(name); ok {
			*to = &fsmpb.Retention{AgeMs: n[0], Count: uint64(n[1]), Bytes: uint64(n[2])}
		}
	}
	if n, ok := numbers("budget"); ok {
		c.Budget = &fsmpb.Budget{Jobs: uint64(n[0]), Bytes: uint64(n[1])}
	}
	return SetQ(c)
}

// parseQueueCommand parses a directive about queues. It returns nil for any other directive.
func parseQueueCommand(d *datadriven.TestData, who string) *fsmpb.Command {
	switch d.Cmd {
	case "pausequeue":
		return PauseQ(who)
	case "resumequeue":
		return ResumeQ(who)
	case "setqueue":
		return parseSetQueue(d, who)
	case "drainqueue":
		return DrainQ(who)
	case "undrainqueue":
		return UndrainQ(who)
	case "purgequeue":
		return PurgeQ(who)
	case "budget":
		return &fsmpb.Command{Kind: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{
			Budget: &fsmpb.Budget{Jobs: uint64(number(d, "jobs")), Bytes: uint64(number(d, "bytes"))}}}}
	}
	return nil
}
