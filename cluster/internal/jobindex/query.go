package jobindex

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/inputmatch"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// maxText limits search text to the length of a name.
	maxText = 255
	// maxErrorText leaves room for the type and the message of an error group.
	maxErrorText = 1024
)

// Request is what ListJobsRequest and CountJobsRequest have in common.
type Request interface {
	GetWorkflow() string
	GetQueue() string
	GetTask() string
	GetPartition() string
	GetTime() *apiv1.JobTime
	GetWithErrors() bool
}

var times = map[string]Time{"": Created, "CREATED": Created, "FINISHED": Finished, "ACTIVE": Active}

func invalid(format string, args ...any) error {
	return &fsm.Refusal{Code: fsm.CodeInvalid, Message: fmt.Sprintf(format, args...)}
}

// ParseFilter validates the part of a request that the index can answer.
func ParseFilter(namespace string, q Request, state string) (Filter, error) {
	t := q.GetTime()
	f := Filter{
		Namespace: namespace, Workflow: q.GetWorkflow(), Queue: q.GetQueue(), Task: q.GetTask(),
		Partition: q.GetPartition(), Errors: q.GetWithErrors(), SinceMS: t.GetSinceMs(), UntilMS: t.GetUntilMs(),
	}
	var known bool
	if f.Time, known = times[t.GetOf()]; !known {
		return f, invalid("invalid time.of %.32q: use CREATED, FINISHED or ACTIVE", t.GetOf())
	}
	if f.SinceMS < 0 || f.UntilMS < 0 || (f.UntilMS != 0 && f.UntilMS <= f.SinceMS) {
		return f, invalid("invalid time range: since must be before until, and neither before 1970")
	}
	if max(len(f.Queue), len(f.Task), len(f.Partition)) > maxText {
		return f, invalid("a queue, task or fairness key has at most %d bytes", maxText)
	}
	if f.State, known = fsm.ParseJobState(state); !known && state != "" {
		if f.Activity, known = fsm.ParseActivity(state); !known {
			return f, invalid("invalid state %.32q: use RUNNING, PAUSED, SUCCESS, FAILURE or CANCELED, "+
				"or the activity PENDING, THROTTLED, STARTED, RETRY, SCHEDULED, WAITING or COMPENSATING", state)
		}
	}
	return f, nil
}

// Query is the whole filter of a job list. Lists and bulk operations share it, so that both select
// the same jobs. Like its Matcher, it serves one scan.
type Query struct {
	*Matcher
	inputFilter
	Stored fsm.JobFilter // what a job's own record decides

	text        string // in lower case
	error       errorPattern
	fingerprint uint64
	waiting     bool
	waitingKey  string // replaces Filter.Partition, because a summary lacks the keys of a paused job
}

// ParseQuery validates the filter of a request.
func ParseQuery(m *fsm.Machine, namespace string, r *apiv1.ListJobsRequest) (*Query, error) {
	f, err := ParseFilter(namespace, r, r.GetState())
	if err != nil {
		return nil, err
	}
	q := &Query{Matcher: NewMatcher(m, f), text: strings.ToLower(r.GetText())}
	if r.GetWaiting() {
		q.waiting = true
		q.waitingKey = q.Partition
		q.Partition = ""
	}
	q.Stored = fsm.JobFilter{
		Namespace: namespace, State: f.State, Workflow: f.Workflow, Scheduled: r.GetScheduled(),
		Where: new(fsm.Having(r.GetWhere())),
	}
	if parent := r.GetPartOf(); parent != "" {
		if q.Stored.PartOf, err = fsm.ParseJobID(parent); err != nil || q.Stored.PartOf.IsZero() {
			return nil, invalid(
				"invalid job ID %.64q: expected 26 letters and digits, as printed by `fanfold job list`", parent)
		}
	}
	if len(r.GetText()) > maxText || strings.ContainsRune(r.GetText(), 0) {
		return nil, invalid("text: the search text must be 1 to %d bytes, without NUL", maxText)
	}
	if q.error, err = parseErrorPattern(r.GetError()); err != nil {
		return nil, err
	}
	if q.inputFilter, err = parseInputFilter(r); err != nil {
		return nil, err
	}
	q.fingerprint, err = ParseFingerprint(r.GetFingerprint())
	return q, err
}

// ParseFingerprint parses the name of an error group. It returns 0 for "".
func ParseFingerprint(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 16, 64)
	if text != "" && (err != nil || n == 0) {
		return 0, invalid("invalid fingerprint %.32q: expected the 16 hex digits of an error group", text)
	}
	return n, nil
}

// Indexed reports whether the query has no more than its Filter.
func (q *Query) Indexed() bool {
	byRecord := q.Stored.Scheduled || len(*q.Stored.Where) > 0 || !q.Stored.PartOf.IsZero()
	return q.text == "" && !q.byError() && !q.waiting && !byRecord && !q.ReadsInputs()
}

// Empty reports whether the query has no condition but its namespace.
func (q *Query) Empty() bool {
	return q.Indexed() && q.Filter == Filter{Namespace: q.Namespace, Time: q.Time}
}

func (q *Query) byError() bool { return q.error != nil || q.fingerprint != 0 }

// JobScan returns a scan of the jobs that match Stored and are in a state that the query allows.
func (q *Query) JobScan() fsm.JobScan {
	s := fsm.JobScan{Filter: q.Stored, States: q.states()}
	switch {
	case s.States != nil:
	case q.Stored.Scheduled, q.waiting:
		s.States = unfinishedStates
	case q.byError():
		s.States = unsuccessfulStates
	}
	return s
}

// Scan fills a page without an index. It ignores the search text and the conditions on the input.
func (q *Query) Scan(v *fsm.View, p *Page) error {
	defer p.trim()
	return p.scan(v, q.JobScan(), -1, q.Keeps)
}

// Keeps applies all conditions but Stored, the search text and those on the input.
func (q *Query) Keeps(c fsm.Candidate) bool {
	if q.waiting && q.waitingStep(c) == nil {
		return false
	}
	return q.Selects(c.Summary()) && (!q.byError() || c.HasError(q.fingerprint, q.error.matches))
}

// Test applies all conditions, without an index.
func (q *Query) Test(c fsm.Candidate) inputmatch.Verdict {
	if !c.Fits(&q.Stored) || !q.Keeps(c) || (q.text != "" && !mentions(c, q.text)) {
		return inputmatch.No
	}
	return q.testInput(c)
}

func (q *Query) waitingStep(c fsm.Candidate) *fsm.StepActivity {
	return c.Waiting(func(d *fsm.StepActivity) bool {
		return q.selectsRoute(d.Route) && (q.waitingKey == "" || d.Partition == q.waitingKey)
	})
}

// Elsewhere reports whether a job matches the query's queue or task only by a step that it has
// finished or not reached. A list shows such a job, but an action leaves it alone.
func (q *Query) Elsewhere(c fsm.Candidate) bool {
	namesStep := q.Queue != "" || q.Task != ""
	selectsByStep := q.waiting || (q.Activity != 0 && c.Summary().Whole == 0)
	return namesStep && !selectsByStep && !c.At(q.selectsRoute)
}

// IdleStep returns the step for which the query has selected a job as not running, or nil.
func (q *Query) IdleStep(c fsm.Candidate) *fsm.StepActivity {
	if q.waiting {
		return q.waitingStep(c)
	}
	if q.Activity == 0 && !q.Stored.Scheduled {
		return nil
	}
	s := c.Summary()
	activity, at := s.Current(q.Queue, q.Task, q.held)
	if at < 0 || activity == fsm.ActivityStarted {
		return nil
	}
	return &s.Steps[at]
}
