package coverage

import (
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

// A worker's end also touches the jobs that it no longer runs: it takes their unsent buffers with it,
// and SIGTERM may have cut their steps short. So a session remembers the steps that have just ended.

const (
	// soonAfter is how long a step counts as having just ended.
	soonAfter = 2 * time.Second
	// maxDeployTime is how long a stopping worker may go on reporting steps.
	maxDeployTime = 15 * time.Second
	// reportLag is how long after its worker's death a report can still be committed.
	reportLag = time.Second
)

// Stop is a random kill of one worker at Begin, or a deploy that replaces all.
type Stop struct {
	Deploy     bool
	Begin, End time.Time
}

// ending is the end of a step in a session.
type ending struct {
	diagnosis.Event
	at        time.Time
	succeeded bool
}

// noteEnding adds to a session's recent steps.
func (c *counter) noteEnding(a *attempt, step string, succeeded bool) {
	s := c.sessions[a.Session]
	if s == nil {
		return
	}
	now := c.entry.AppendedAt
	for len(s.recent) > 0 && now.Sub(s.recent[0].at) > s.ttl+maxDeployTime+soonAfter {
		s.recent = s.recent[1:]
	}
	event := diagnosis.Event{Job: a.Task.Job, Task: a.Kind, Step: step}
	s.recent = append(s.recent, ending{Event: event, at: now, succeeded: succeeded})
}

// stopOf returns the fault that has ended a session just now. The log does not name a worker's
// process, so a random fault is recognized by its time.
func (c *counter) stopOf(id uint64, s *session, lost bool) (_ Stop, found bool) {
	for _, k := range c.aimed.Kills {
		if slices.Contains(k.Sessions, id) {
			return Stop{Begin: k.At}, true
		}
	}
	now := c.entry.AppendedAt
	for _, stop := range c.aimed.Stops {
		death := stop.Begin // at the latest
		if stop.Deploy {
			death = stop.End
		}
		aliveBefore := s.openedAt.Before(death)
		silentSince := s.heard.Before(death.Add(reportLag))
		closedAfter := now.After(stop.Begin) && now.Before(death.Add(s.ttl+soonAfter))
		if aliveBefore && silentSince && closedAfter && (lost || stop.Deploy) {
			return stop, true
		}
	}
	return Stop{}, false
}

// tellOfStop adds the end of a session to the stories of its recent steps.
func (c *counter) tellOfStop(id uint64, s *session, lost bool) {
	stop, found := c.stopOf(id, s, lost)
	if !found {
		return
	}
	for _, step := range s.recent {
		step.Delay = max(0, stop.Begin.Sub(step.at))
		switch {
		case step.Delay > soonAfter:
			continue
		case stop.Deploy:
			step.Kind = diagnosis.Deployed
		case step.succeeded:
			step.Kind = diagnosis.KilledAfter
		default: // its cut tells of the kill
			continue
		}
		c.tell(step.Event)
	}
	s.recent = nil
}
