package engine

import (
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// admission rejects submissions that the state machine would reject, before they reach the log:
// those over a namespace's rate limit or over a quota. The state machine decides, and only its
// rejections close a gate. But each of those was first written to every node's disk with its input,
// so without gates a limited namespace would load the cluster like an unlimited one.
type admission struct {
	mu      sync.Mutex // guards the fields below
	rates   map[string]*rateGate
	quotas  quotaGates
	pending pendingSubmits
	expires time.Duration // when all gates have expired, by mono
	changes uint64        // counts changes of the limits
}

// rateGate applies a namespace's rate limit as the state machine does (GCRA). Each submission has a
// theoretical arrival time, and may be early by the burst.
type rateGate struct {
	refusal  fsm.Refusal
	interval time.Duration // the interval between two submissions
	burst    time.Duration
	arrival  time.Duration // the theoretical arrival time of the next one, by mono
	until    time.Duration // when the gate expires, by mono; it may drift from the state machine's count
}

// gateTime is how long a gate stays closed after the state machine's last rejection.
const gateTime = 5 * time.Second

func newAdmission() *admission {
	return &admission{rates: map[string]*rateGate{}, quotas: newQuotaGates(), pending: pendingSubmits{}}
}

// learn updates the gates from the answers to admitted jobs. changes is what refusals returned for
// them. If the limits have changed since, the answers are ignored.
func (g *admission) learn(jobs []*fsmpb.SubmitJob, answers []fsm.Answer, changes uint64, now time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if changes != g.changes || (len(g.quotas.closed) == 0 &&
		!slices.ContainsFunc(answers, func(a fsm.Answer) bool { return a.Refusal != nil })) {
		return
	}
	for i, a := range answers {
		if g.quotas.learn(jobs[i], &a, now) {
			g.expires = now + gateTime
		}
		gate := g.rates[jobs[i].Namespace]
		switch r := a.Refusal; {
		case r == nil:
		case r.Rate > 0:
			if gate == nil {
				gate = &rateGate{}
				g.rates[jobs[i].Namespace] = gate
			}
			gate.close(*r, now)
			g.expires = gate.until
		case gate != nil:
			gate.arrival -= gate.interval // the state machine counts only accepted jobs
		}
	}
}

func (c *rateGate) close(r fsm.Refusal, now time.Duration) {
	period := time.Duration(r.PeriodMS) * time.Millisecond
	c.refusal = r
	c.interval = period / time.Duration(r.Rate)
	c.until = now + gateTime
	c.burst = period - c.interval
	c.arrival = max(c.arrival, now+time.Duration(r.RetryAfterMS)*time.Millisecond+c.burst) // later if submissions are in flight
}

// refusals predicts which jobs the state machine would reject. answers is nil if it may accept all.
func (g *admission) refusals(jobs []*fsmpb.SubmitJob, now time.Duration) (answers []fsm.Answer, changes uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now > g.expires {
		clear(g.rates)
		clear(g.quotas.closed)
	}
	var repeats func(*fsmpb.SubmitJob) bool
	for i, j := range jobs {
		if r := g.refuse(j, now); r != nil {
			if answers == nil {
				answers, repeats = make([]fsm.Answer, len(jobs)), g.pending.repeats()
			}
			if !repeats(j) {
				answers[i].Refusal = r
			}
		}
	}
	return answers, g.changes
}

// refuse checks one submission. The caller holds g.mu.
func (g *admission) refuse(j *fsmpb.SubmitJob, now time.Duration) *fsm.Refusal {
	if r := g.quotas.refuse(j, now); r != nil {
		return r
	}
	gate := g.rates[j.Namespace]
	if gate == nil {
		return nil
	}
	if now > gate.until {
		delete(g.rates, j.Namespace)
		return nil
	}
	arrival := max(gate.arrival, now)
	if early := arrival - now; early > gate.burst {
		r := gate.refusal
		r.RetryAfterMS = (early - gate.burst).Milliseconds() + 1
		return &r
	}
	gate.arrival = arrival + gate.interval
	return nil
}

// reset opens the rate gate of a namespace whose limits have changed, and all quota gates.
func (g *admission) reset(namespace string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.rates, namespace)
	clear(g.quotas.closed)
	g.changes++
}

const (
	// quotaProbeEvery is how often a closed gate lets a submission through to see whether there is
	// room again.
	quotaProbeEvery = 20 * time.Millisecond
	// A gate rejects only above quotaGateThreshold submissions per quotaWindow. A slower client
	// costs little, and learns of free room at once.
	quotaGateThreshold = 32
	quotaWindow        = 100 * time.Millisecond
	// maxQuotaGates limits the gates, because a client may use any number of graphs. At the limit
	// all gates are dropped, and those that are needed close again.
	maxQuotaGates = 10_000
)

// quotaGates reject a flood of submissions to a queue, namespace or cluster that is over its quota.
// Only the state machine knows when there is room again, so each gate lets an occasional submission
// through, and opens when one is accepted.
type quotaGates struct {
	seed   maphash.Seed
	closed map[quotaKey]*quotaGate
}

// quotaKey identifies submissions that count against the same quotas. Equal graphs start in the
// same queue.
type quotaKey struct {
	namespace string
	graph     uint64
}

type quotaGate struct {
	refusal   *fsm.Refusal
	nextProbe time.Duration // when the next submission is let through, by mono
	window    time.Duration // the start of the current window, by mono
	count     int           // submissions in the current window
	previous  int           // submissions in the previous window
}

// flooded counts a submission, and reports whether the rate is over quotaGateThreshold.
func (g *quotaGate) flooded(now time.Duration) bool {
	if past := now - g.window; past >= quotaWindow {
		g.previous = g.count
		if past >= 2*quotaWindow {
			g.previous = 0
		}
		g.window, g.count = now, 0
	}
	g.count++
	return max(g.previous, g.count) > quotaGateThreshold
}

func newQuotaGates() quotaGates {
	return quotaGates{maphash.MakeSeed(), map[quotaKey]*quotaGate{}}
}

func (g *quotaGates) key(j *fsmpb.SubmitJob) quotaKey {
	return quotaKey{j.Namespace, maphash.Bytes(g.seed, j.Graph)}
}

func (g *quotaGates) refuse(j *fsmpb.SubmitJob, now time.Duration) *fsm.Refusal {
	if len(g.closed) == 0 {
		return nil
	}
	gate := g.closed[g.key(j)]
	if gate == nil || !gate.flooded(now) {
		return nil
	}
	if now >= gate.nextProbe {
		gate.nextProbe = now + quotaProbeEvery
		return nil
	}
	return gate.refusal
}

// learn updates the gates from an answer of the state machine, and reports whether it was over
// quota.
func (g *quotaGates) learn(j *fsmpb.SubmitJob, a *fsm.Answer, now time.Duration) (closed bool) {
	full := a.Refusal != nil && a.Refusal.Code == fsm.CodeOverBudget
	if !full && (a.Refusal != nil || a.Existing || len(g.closed) == 0) {
		return false
	}
	key := g.key(j)
	gate := g.closed[key]
	switch {
	case !full:
		delete(g.closed, key)
	case gate != nil:
		gate.refusal = a.Refusal
	default:
		if len(g.closed) >= maxQuotaGates {
			clear(g.closed)
		}
		g.closed[key] = &quotaGate{refusal: a.Refusal, nextProbe: now + quotaProbeEvery, window: now}
	}
	return full
}
