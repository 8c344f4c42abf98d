package checker

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// uniqueKey identifies a unique key. Keys of different workflows or modes never conflict.
type uniqueKey struct {
	namespace, workflow, key string
	mode                     fsmpb.Unique_Mode
	derived                  bool
}

// claim is the state of a key at some point in the log.
type claim struct {
	// holder is the job that absorbs further submissions: the unfinished one (UNIQUE), the one that
	// began the period (THROTTLE), or the waiting one (DEBOUNCE). It is zero if there is none.
	holder fsm.JobID
	until  int64             // when the claim expires, in Unix ms; 0 for never
	since  int64             // DEBOUNCE: time of the first submission of this wait, in Unix ms
	living map[fsm.JobID]int // KEEP_LATEST: number of grants of each unfinished job
}

// uniqueFold tracks the holder of each unique key through the log. An entry does not say which
// command finished a job, so a job that finishes in the entry of a submission may have finished
// before it.
type uniqueFold struct {
	v       map[fsmpb.Unique_Mode]*evidence.Verdict
	claims  map[uniqueKey]*claim
	keyOf   map[fsm.JobID]uniqueKey
	options map[fsm.JobID]*fsmpb.Unique
	ends    map[jobEnd]bool
	merged  map[fsm.JobID]fsm.JobID // DEBOUNCE: the job that absorbed each merged submission
}

type jobEnd struct {
	job   fsm.JobID
	index uint64
}

// unique checks the four modes of unique keys.
func unique(all []event) []evidence.Verdict {
	f := &uniqueFold{
		v: map[fsmpb.Unique_Mode]*evidence.Verdict{
			fsmpb.Unique_UNIQUE: {
				ID: "S9",
				Rule: "a unique key has at most one holder, and submissions are deduplicated or " +
					"rejected only against that holder",
			},
			fsmpb.Unique_THROTTLE: {ID: "S9", Rule: "a throttled key creates one job per period, and other submissions return that job"},
			fsmpb.Unique_DEBOUNCE: {
				ID:   "S9",
				Rule: "a debounced key has one waiting job, which starts after the quiet period",
			},
			fsmpb.Unique_KEEP_LATEST: {ID: "S9", Rule: "a keep-latest key runs one job at a time, and only the latest submission waits"},
		},
		claims: map[uniqueKey]*claim{}, keyOf: map[fsm.JobID]uniqueKey{}, options: map[fsm.JobID]*fsmpb.Unique{}, ends: map[jobEnd]bool{},
		merged: map[fsm.JobID]fsm.JobID{},
	}
	graph := graphs(all)
	for _, e := range all {
		if e.kind == ended {
			f.ends[jobEnd{e.job, e.index}] = true
		}
	}
	for _, e := range all {
		switch e.kind {
		case submitted, deduplicated, rejected:
			u := uniqueOf(e.submit)
			if u == nil || u.OnConflict == fsmpb.Unique_WAIT { // the workload that queues jobs checks their order
				continue
			}
			k := uniqueKey{namespace: e.submit.Namespace, key: u.Key, mode: u.Mode, derived: u.Derived}
			if u.ByValue != "" {
				k.key = u.ByValue
			}
			if g := graph[e.job]; e.kind == submitted && g != nil {
				k.workflow = g.Name
			} else if g := decode(e.submit.Graph); g != nil {
				k.workflow = g.Name
			}
			f.submission(e, k, u)
		default:
			if k, ok := f.keyOf[e.job]; ok {
				f.later(e, k)
			}
		}
	}
	var list []evidence.Verdict
	for _, mode := range []fsmpb.Unique_Mode{fsmpb.Unique_UNIQUE, fsmpb.Unique_THROTTLE, fsmpb.Unique_DEBOUNCE, fsmpb.Unique_KEEP_LATEST} {
		list = append(list, *f.v[mode])
	}
	return list
}

// submission checks the outcome of one submission.
func (f *uniqueFold) submission(e event, k uniqueKey, u *fsmpb.Unique) {
	c := f.claims[k]
	if c == nil {
		c = &claim{living: map[fsm.JobID]int{}}
		f.claims[k] = c
	}
	v := f.v[k.mode]
	held := !c.holder.IsZero() && (c.until == 0 || e.nowMS < c.until)
	ending := f.ends[jobEnd{c.holder, e.index}]
	broken := func(format string, args ...any) {
		v.Violate(fmt.Sprintf("index %d: unique key %q: ", e.index, k.key) + fmt.Sprintf(format, args...))
	}
	switch {
	case e.kind == rejected:
		v.Count++
		if !held || u.OnConflict != fsmpb.Unique_REJECT {
			broken("a submission is rejected although no job holds the key")
		}
	case e.kind == deduplicated:
		if string(e.submit.Job) == string(e.job[:]) || e.submit.Key != "" {
			return // deduplicated by job ID or idempotency key
		}
		v.Count++
		switch {
		case k.mode == fsmpb.Unique_KEEP_LATEST, u.OnConflict != fsmpb.Unique_EXISTING:
			broken("a submission returned job %s, which its mode does not allow", e.job)
		case f.merged[fsm.JobID(e.submit.Job)] == e.job: // a repetition gets its first answer, even after that job has started
		// A debounced job also absorbs submissions after its quiet period, while it waits for an older job.
		case e.job != c.holder, !held && !e.more && k.mode != fsmpb.Unique_DEBOUNCE:
			broken("a submission returned job %s, which does not hold the key", e.job)
		case k.mode == fsmpb.Unique_DEBOUNCE:
			f.merged[fsm.JobID(e.submit.Job)] = e.job
			c.wait(e.nowMS, u)
		}
	default:
		v.Count++
		f.keyOf[e.job], f.options[e.job] = k, u
		switch {
		case k.mode == fsmpb.Unique_KEEP_LATEST:
			for job, grants := range c.living {
				if grants == 0 && !f.ends[jobEnd{job, e.index}] {
					broken("job %s is created, but job %s is still waiting", e.job, job)
				}
			}
			c.living[e.job] = 0
			return
		case !held, ending && k.mode != fsmpb.Unique_THROTTLE:
		default:
			broken("job %s is created while job %s holds the key", e.job, c.holder)
		}
		if !held {
			c.since = e.nowMS
		}
		c.take(e.job, e.nowMS, u)
	}
}

// take makes a job the holder.
func (c *claim) take(job fsm.JobID, now int64, u *fsmpb.Unique) {
	c.holder, c.until = job, 0
	switch {
	case u.Mode == fsmpb.Unique_DEBOUNCE:
		c.wait(now, u)
	case u.PeriodMs > 0:
		c.until = now + u.PeriodMs
	}
}

// wait restarts a debounced job's delay.
func (c *claim) wait(now int64, u *fsmpb.Unique) {
	c.until = now + u.PeriodMs
	if u.MaxMs > 0 {
		c.until = min(c.until, c.since+u.MaxMs)
	}
}

// later handles the events that follow the submission of a job with a unique key.
func (f *uniqueFold) later(e event, k uniqueKey) {
	c, u, v := f.claims[k], f.options[e.job], f.v[k.mode]
	switch e.kind {
	case granted:
		c.granted(e, k, u, v)
	case ended:
		delete(c.living, e.job)
		if c.holder == e.job && k.mode != fsmpb.Unique_THROTTLE {
			c.holder = fsm.JobID{}
		}
	case retried:
		switch k.mode {
		case fsmpb.Unique_UNIQUE:
			if !c.holder.IsZero() && c.holder != e.job && (c.until == 0 || e.nowMS < c.until) && !f.ends[jobEnd{c.holder, e.index}] {
				v.Violate(fmt.Sprintf("index %d: job %s is retried with unique key %q, which job %s holds", e.index, e.job, k.key, c.holder))
			}
			c.take(e.job, e.nowMS, u)
		case fsmpb.Unique_KEEP_LATEST:
			c.living[e.job] = 0
		}
	}
}

// granted checks that the key allows the job to run.
func (c *claim) granted(e event, k uniqueKey, u *fsmpb.Unique, v *evidence.Verdict) {
	switch k.mode {
	case fsmpb.Unique_UNIQUE:
		if c.holder == e.job && u.Scope == fsmpb.Unique_UNTIL_START {
			c.holder = fsm.JobID{}
		}
	case fsmpb.Unique_DEBOUNCE:
		if c.holder != e.job {
			return
		}
		if e.nowMS < c.until {
			v.Violate(fmt.Sprintf("index %d: job %s with debounced key %q starts %d ms before its quiet period ends", e.index, e.job, k.key, c.until-e.nowMS))
		}
		c.holder = fsm.JobID{}
	case fsmpb.Unique_KEEP_LATEST:
		for job, grants := range c.living {
			if job != e.job && grants > 0 {
				v.Violate(fmt.Sprintf("index %d: job %s with unique key %q starts before job %s has finished", e.index, e.job, k.key, job))
			}
		}
		c.living[e.job]++
	}
}

// uniqueOf returns the unique key of a submission, or nil.
func uniqueOf(c *fsmpb.SubmitJob) *fsmpb.Unique {
	var o fsmpb.JobOptions
	if len(c.Options) == 0 || proto.Unmarshal(c.Options, &o) != nil {
		return nil
	}
	return o.Unique
}
