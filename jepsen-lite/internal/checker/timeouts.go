package checker

import (
	"fmt"
	"math"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// hardGraceMS is how long a lease outlasts the soft timeout if the step has no hard timeout.
const hardGraceMS = 20_000

// A timeout that falls before reconnectMS into a new term is postponed to at most reportMS into it,
// because the worker may hold a report that it could not deliver.
const (
	reconnectMS = 1_000
	reportMS    = 15_000
)

// These are prefixes of the state machine's messages for timed-out jobs.
const (
	ranFor     = "the job ran for"
	notStarted = "EXPIRED: nothing of the job"
	waitedFor  = "EXPIRED: step"
)

// timeouts checks that timeouts fire neither early nor late. last returns a job's final state.
// Heartbeat timeouts are not checked, because heartbeats are not in the log.
func timeouts(all []event, last func(fsm.JobID) *fsm.JobView) []evidence.Verdict {
	early := evidence.Verdict{ID: "T5", Rule: "no timeout fires early"}
	over := evidence.Verdict{ID: "T5", Rule: "no task starts, and no result is accepted, after its timeout"}
	limited := map[fsm.JobID]*limitedJob{}
	graph := graphs(all)
	leases := map[fsm.Fence]int64{} // grant time of each lease
	due := map[fsm.Fence]int64{}    // when each lease with a timeout must have ended
	silent := map[fsm.Fence]bool{}  // attempts that missed a heartbeat deadline
	for _, e := range all {
		j := limited[e.job]
		switch e.kind {
		case submitted:
			limited[e.job] = newLimitedJob(e)
		case retried:
			if j != nil {
				j.begin, j.startBy = e.nowMS, 0
			}
		case heartbeatMissed:
			silent[e.fence] = true
		case uploading:
			if e.nowMS < due[e.fence] {
				due[e.fence] = math.MaxInt64
			}
		case serving:
			for f, at := range due {
				if at < e.servingMS+reconnectMS {
					due[f] = e.servingMS + reportMS
				}
			}
		case granted:
			leases[e.fence] = e.nowMS
			if limit := leaseLimit(graph[e.job], e.ref); limit > 0 {
				due[e.fence] = e.nowMS + limit
			}
			if j == nil {
				continue
			}
			if j.startBy > 0 && !j.started {
				over.Count++
				if e.nowMS >= j.startBy {
					over.Violate(fmt.Sprintf("index %d: task %s, the first of its job, is dispatched %d ms after the job's start deadline",
						e.index, e.ref, e.nowMS-j.startBy))
				}
			}
			j.started = true
		case completed, failed:
			if limit := leaseLimit(graph[e.job], e.ref); limit > 0 {
				over.Count++
				if late := e.nowMS - due[e.fence]; late >= 0 {
					over.Violate(fmt.Sprintf("index %d: a report for task %s is accepted %d ms after the attempt's timeout of %d ms",
						e.index, e.ref, late, limit))
				}
			}
		case revoked:
			if e.cause != causeTimeout || silent[e.fence] {
				continue
			}
			early.Count++
			limit := leaseLimit(graph[e.job], e.ref)
			if ran := e.nowMS - leases[e.fence]; graph[e.job] != nil && (limit == 0 || ran < limit) {
				early.Violate(fmt.Sprintf("index %d: an attempt of task %s timed out after %d ms; its timeout is %d ms (0: none)", e.index, e.ref, ran, limit))
			}
		case ended:
			if j == nil || j.skip {
				continue
			}
			j.ended = e
			if e.state == fsm.JobSuccess && j.timeout > 0 {
				over.Count++
				if late := e.nowMS - j.begin - j.timeout; late >= 0 {
					over.Violate(fmt.Sprintf("index %d: job %s succeeded %d ms after its timeout of %d ms", e.index, e.job, late, j.timeout))
				}
			}
		}
	}
	for id, j := range limited {
		if j.ended.index == 0 || j.skip {
			continue
		}
		if text, judged := j.early(last(id), graph[id]); judged {
			early.Count++
			if text != "" {
				early.Violate(fmt.Sprintf("index %d: job %s %s", j.ended.index, id, text))
			}
		}
	}
	return []evidence.Verdict{early, over}
}

// leaseLimit returns the maximum duration of an attempt's lease in ms, or 0 if it is unlimited or
// unknown.
func leaseLimit(g *dag.Graph, ref fsm.TaskRef) int64 {
	if g == nil {
		return 0
	}
	o := g.Step(dag.StepID(ref.Step)).Options
	switch {
	case o.HardTimeoutMS > 0:
		return o.HardTimeoutMS
	case o.TimeoutMS > 0:
		return o.TimeoutMS + hardGraceMS
	}
	return 0
}

// limitedJob holds a job's timeouts.
type limitedJob struct {
	begin   int64 // time of submission, scheduled start or retry
	startBy int64 // start deadline in Unix ms; 0 if none
	timeout int64 // in ms; 0 if none
	skip    bool  // skip: a unique key may defer the job, which the log does not show
	started bool
	ended   event // its latest terminal event
}

func newLimitedJob(e event) *limitedJob {
	j := &limitedJob{begin: max(e.nowMS, e.start()-(e.wallMS-e.nowMS))}
	var o fsmpb.JobOptions
	if proto.Unmarshal(e.submit.Options, &o) != nil || o.Unique != nil {
		j.skip = true
		return j
	}
	j.timeout, j.startBy = o.TimeoutMs, o.StartByMs
	if o.StartWithinMs > 0 {
		j.startBy = j.begin + o.StartWithinMs
	}
	return j
}

// early returns a description if a timeout ended the job too soon. judged is false if the job ended
// for another reason.
func (j *limitedJob) early(last *fsm.JobView, g *dag.Graph) (text string, judged bool) {
	if last == nil {
		return "", false
	}
	at := j.ended.nowMS
	switch {
	case last.State == fsm.JobFailure && last.Error != nil && strings.HasPrefix(last.Error.Err.GetMessage(), ranFor):
		if j.timeout == 0 || at < j.begin+j.timeout {
			return fmt.Sprintf("timed out after %d ms; its timeout is %d ms (0: none)", at-j.begin, j.timeout), true
		}
	case last.State == fsm.JobCanceled && strings.HasPrefix(last.CancelReason, notStarted):
		if j.startBy == 0 || at < j.startBy {
			return fmt.Sprintf("expired at %d; its start deadline is %d (0: none)", at, j.startBy), true
		}
	case last.State == fsm.JobCanceled && strings.HasPrefix(last.CancelReason, waitedFor):
		least := int64(0)
		for i := range g.Steps {
			if wait := g.Steps[i].Options.QueueWaitMS; wait > 0 && (least == 0 || wait < least) {
				least = wait
			}
		}
		if least == 0 || at < j.begin+least {
			return fmt.Sprintf("expired in its queue after %d ms; its timeout is %d ms (0: none)", at-j.begin, least), true
		}
	default:
		return "", false
	}
	return "", true
}
