package api

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// submitWithNotes is submitJobs for callers who look at their answers: it says of jobs that nobody takes yet why that is. Programs that submit
// by a stream are told by the job's explanation, and pay nothing for it.
func (s *server) submitWithNotes(ctx context.Context, eng *engine.Engine, req *apiv1.SubmitJobsRequest) (*apiv1.SubmitJobsResponse, error) {
	res, err := s.submitJobs(ctx, eng, req)
	if err != nil {
		return nil, err
	}
	var last *apiv1.Job // jobs of one call are alike, as a rule
	var notes []string
	for i, j := range req.GetJobs() {
		r := res.GetResults()[i]
		if r.GetError() != nil || r.GetExisting() {
			continue
		}
		if last == nil || j.GetNamespace() != last.GetNamespace() || !bytes.Equal(j.GetGraph(), last.GetGraph()) {
			last, notes = j, s.notesOn(j)
		}
		r.Notes = notes
	}
	return res, nil
}

func (s *server) notesOn(j *apiv1.Job) (notes []string) {
	ns, err := namespaceOf(j.GetNamespace())
	if err != nil {
		return nil
	}
	graph := j.GetGraph()
	if d := s.h.Machine().Declarations(); d.Any() {
		graph = s.graphs.pinned(graph, ns, d)
		_ = s.graphs.check(graph) // it was accepted; this caches its needs
	}
	known, _ := s.graphs.lookup(graph)
	for _, need := range known.needs {
		if note := need.Missing(s.offers.in(s, ns)); note != "" {
			notes = append(notes, note)
		}
	}
	return notes
}

// connected are the workers that were connected a moment ago, for notes.
type connected struct {
	mu      sync.Mutex
	at      time.Time
	rest    time.Duration // until they are read again: a hundred times what that took
	workers map[string][]*apiv1.Worker
}

// in returns the workers of a namespace. Those that offer the same from the same queues are one.
func (c *connected) in(s *server, namespace string) []*apiv1.Worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) < c.rest {
		return c.workers[namespace]
	}
	began := time.Now()
	v := s.h.Machine().View()
	defer v.Close()
	all, err := v.Sessions()
	if err != nil {
		return c.workers[namespace]
	}
	c.workers = map[string][]*apiv1.Worker{}
	seen := map[string]bool{}
	for i := range all {
		if key := shape(&all[i]); !all[i].Away && !seen[key] {
			seen[key] = true
			c.workers[all[i].Namespace] = append(c.workers[all[i].Namespace], worker(&all[i]))
		}
	}
	c.at, c.rest = time.Now(), 100*time.Since(began)
	return c.workers[namespace]
}

func shape(w *fsm.SessionView) string {
	var b bytes.Buffer
	b.WriteString(w.Namespace)
	for _, q := range w.Queues {
		b.WriteByte(0)
		b.WriteString(q.Queue)
	}
	b.WriteByte(1)
	for _, k := range w.Kinds {
		b.WriteByte(0)
		b.WriteString(k.GetName())
	}
	return b.String()
}
