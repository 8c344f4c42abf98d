// Package bulk selects the jobs of bulk operations. The leader scans its state for them and proposes
// them in batches (Run), and the state machine applies the action and keeps the progress; see
// fsm/internal/deadletter/bulk.go. A dry run (Preview) is the same scan without the proposals, and
// also looks at the relatives of the jobs (effects.go).
package bulk

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/inputmatch"
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// maxScanJobs and maxScanTime limit one scan, which holds a snapshot of the store.
	maxScanJobs = 20_000
	maxScanTime = 100 * time.Millisecond
	// maxOperationBytes limits the description of an operation, which is stored.
	maxOperationBytes = 16 << 10
)

// Selection decides which jobs an operation affects. It serves one scan.
type Selection struct {
	Action fsmpb.Bulk_Action

	query       *jobindex.Query
	from        string
	text        string // the search text in lower case
	cutoffMS    int64
	descendants bool
	topLevel    bool
	force       bool
	answers     *fsmpb.Answers
	isDryRun    bool
	version     uint32             // of the cluster
	named       map[fsm.JobID]bool // in a preview of calls for single jobs; replaces the filter
	// countsSkipped makes a scan report even the successful jobs to which the action cannot apply.
	countsSkipped bool
	// unselected has the parents that the action does not reach, which many children ask about.
	unselected map[fsm.JobID]bool
	// bystanders has the results of bystander, by parent.
	bystanders map[fsm.JobID]fsm.JobID
	// walked is the time that those took. It does not count as scanning, or each scan would walk a large
	// family again for one of its children.
	walked time.Duration
	// unsearched counts the jobs that the scan has left out only because it cannot search their input.
	unsearched    uint64
	unsearchedJob string // the last of them
}

func invalid(format string, args ...any) error {
	return &fsm.Refusal{Code: fsm.CodeInvalid, Message: fmt.Sprintf(format, args...)}
}

// Parse validates an operation.
func Parse(m *fsm.Machine, namespace string, op *apiv1.BulkOperation) (*Selection, error) {
	s := &Selection{
		Action: fsmpb.Bulk_Action(fsmpb.Bulk_Action_value[op.GetAction()]), from: op.GetFrom(), cutoffMS: op.GetCutoff(),
		topLevel: op.GetTopLevel(), force: op.GetForce(), version: m.Version(),
		unselected: map[fsm.JobID]bool{}, bystanders: map[fsm.JobID]fsm.JobID{},
	}
	switch rewind := s.Action == fsmpb.Bulk_REWIND; {
	case s.Action == fsmpb.Bulk_UNSPECIFIED:
		return nil, invalid("invalid action %.32q: use CANCEL, RETRY_NOW, RETRY, REWIND, PAUSE, RESUME, DELETE or START",
			op.GetAction())
	case rewind && s.from == "":
		return nil, invalid("a rewind needs the journal entry to start from")
	case !rewind && (s.from != "" || op.GetResend()):
		return nil, invalid("from and resend are only for the action REWIND")
	case s.topLevel && s.Action != fsmpb.Bulk_RETRY:
		return nil, invalid("top_level is only for the action RETRY")
	case op.GetCutoff() < 0:
		return nil, invalid("invalid cutoff: use that of a preview")
	case proto.Size(op) > maxOperationBytes:
		return nil, invalid("a filter has at most %d bytes", maxOperationBytes)
	}
	switch {
	case s.Action == fsmpb.Bulk_PAUSE, s.Action == fsmpb.Bulk_RESUME:
		s.descendants = true
	case s.Action == fsmpb.Bulk_DELETE:
		s.descendants = op.GetDescendants()
	case op.GetDescendants() && !s.spreads():
		return nil, invalid("the action %s cannot include descendants", s.Action)
	}
	if err := checkFilter(namespace, op.GetFilter()); err != nil {
		return nil, err
	}
	var err error
	if s.answers, err = convert.Answers(op.GetAnswers()); err != nil {
		return nil, err
	}
	if s.answers != nil && !s.reruns() {
		return nil, invalid("answers are only for the actions RETRY and REWIND")
	}
	if s.query, err = jobindex.ParseQuery(m, namespace, op.GetFilter()); err != nil {
		return nil, err
	}
	if s.query.Empty() != op.GetAll() {
		return nil, invalid("give either a filter, or \"all\" to select every job of the namespace")
	}
	s.text = strings.ToLower(op.GetFilter().GetText())
	return s, nil
}

// spreads reports whether the action on one job also changes its children.
func (s *Selection) spreads() bool {
	return s.Action == fsmpb.Bulk_CANCEL || s.Action == fsmpb.Bulk_RETRY
}

// reruns reports whether the action runs steps again.
func (s *Selection) reruns() bool {
	return s.Action == fsmpb.Bulk_RETRY || s.Action == fsmpb.Bulk_REWIND
}

// checkFilter rejects what a list tolerates, but would make an operation select more than was meant.
func checkFilter(namespace string, f *apiv1.ListJobsRequest) error {
	switch {
	case len(f.ProtoReflect().GetUnknown()) > 0:
		return invalid("the filter has a field that this node does not know: upgrade the nodes first")
	case f.GetNamespace() != "" && f.GetNamespace() != namespace:
		return invalid("the filter names another namespace than the request")
	case f.GetText() != "" && strings.TrimSpace(f.GetText()) == "":
		return invalid("the search text is blank, which would select nearly every job")
	case len(f.GetWords()) > 0:
		return invalid("words are too inexact for a bulk operation: select the jobs by a field of their input")
	case f.GetPageSize() != 0 || f.GetPageToken() != "":
		return invalid("a bulk operation affects all matching jobs, so its filter takes no page_size or page_token")
	case f.GetAllowPartial():
		return invalid("a bulk operation affects all matching jobs, so its filter takes no allow_partial")
	}
	for name, value := range f.GetWhere() {
		if value == "" {
			return invalid("the attribute %.100q has no value, which would select every job that lacks it", name)
		}
	}
	return nil
}

// scan calls f for the jobs after an ID that match the filter, until f returns false or a limit is
// reached. selected is nil if the action does not apply to the job. It returns the ID after which
// to continue, or zero at the end. Precondition: f returns true for the first job.
func (s *Selection) scan(
	v *fsm.View, after fsm.JobID, f func(c fsm.Candidate, selected *fsmpb.BulkJob) bool,
) (next fsm.JobID, err error) {
	began := time.Now()
	scanned := 0
	scan := s.query.JobScan()
	if s.topLevel { // the filter may match only a descendant
		scan = fsm.JobScan{
			Filter: fsm.JobFilter{Namespace: s.query.Namespace},
			States: []fsm.JobState{fsm.JobFailure, fsm.JobCanceled},
		}
	}
	needsSuccesses := s.countsSkipped || s.Action == fsmpb.Bulk_DELETE
	if scan.States == nil && s.query.State == 0 && !needsSuccesses {
		// Most stored jobs have succeeded, and no other action applies to those.
		scan.States = []fsm.JobState{fsm.JobRunning, fsm.JobPaused, fsm.JobFailure, fsm.JobCanceled}
	}
	scan.After = after
	scan.OldestFirst = true
	scan.Over = func() bool {
		scanned++
		return scanned == maxScanJobs || time.Since(began)-s.walked > maxScanTime
	}
	declined := false
	next, err = v.Summarizer().Scan(scan, func(c fsm.Candidate) bool {
		verdict := s.test(c)
		if verdict == inputmatch.Unknown && !s.followsAncestor(c) && s.choose(c) != nil {
			s.unsearched++
			s.unsearchedJob = c.ID.String()
		}
		declined = verdict == inputmatch.Yes && !s.followsAncestor(c) && !f(c, s.propose(c))
		if !declined {
			after = c.ID
		}
		return !declined
	})
	if declined {
		return after, err
	}
	return next, err
}

func (s *Selection) matches(c fsm.Candidate) bool {
	if s.named != nil {
		return s.named[c.ID]
	}
	return s.test(c) == inputmatch.Yes
}

// test decides whether the operation is meant for a job.
func (s *Selection) test(c fsm.Candidate) inputmatch.Verdict {
	if !s.topLevel {
		return s.testFilter(c)
	}
	if c.After(s.cutoffMS) || c.RetryRoot() != c.ID {
		return inputmatch.No
	}
	verdict := s.testFilter(c)
	if verdict != inputmatch.Yes && s.resumesMatch(c.ID, c) {
		return inputmatch.Yes
	}
	return verdict
}

// resumesMatch reports whether the retry of root would resume a descendant of c that the filter selects.
func (s *Selection) resumesMatch(root fsm.JobID, c fsm.Candidate) bool {
	return anyChild(c, func(child fsm.Candidate) bool {
		if child.State() == fsm.JobSuccess {
			return false
		}
		isMatch := s.applies(child) && s.testFilter(child) == inputmatch.Yes && child.RetryRoot() == root
		return isMatch || s.resumesMatch(root, child)
	})
}

// anyChild reports whether f is true for an attached child of c.
func anyChild(c fsm.Candidate, f func(child fsm.Candidate) bool) (found bool) {
	c.Children(func(ids []fsm.JobID, detached bool) {
		found = found || (!detached && slices.ContainsFunc(ids, func(id fsm.JobID) bool {
			child, ok := c.Child(id)
			return ok && f(child)
		}))
	})
	return found
}

func (s *Selection) testFilter(c fsm.Candidate) inputmatch.Verdict {
	if c.After(s.cutoffMS) {
		return inputmatch.No
	}
	verdict := s.query.Test(c)
	if verdict != inputmatch.No && (s.cutsAttribute(c) || s.query.Elsewhere(c)) {
		return inputmatch.No
	}
	return verdict
}

// cutsAttribute reports whether the search text is only a part of one of the job's attributes, as
// customer=42 is of customer=420. A list may show such a job, but nobody means to change it.
func (s *Selection) cutsAttribute(c fsm.Candidate) (cuts bool) {
	if !strings.Contains(s.text, "=") {
		return false
	}
	for name, value := range c.Attributes() {
		pair := strings.ToLower(name + "=" + value)
		if pair == s.text {
			return false
		}
		cuts = cuts || strings.Contains(pair, s.text)
	}
	return cuts
}

// followsAncestor reports whether the action reaches a child job through a selected ancestor.
// Applied to the child as well, a cancellation could fail the parent, and a retry be rejected.
func (s *Selection) followsAncestor(c fsm.Candidate) bool {
	reachesChildren := s.spreads() || s.descendants
	if !reachesChildren || c.Compensates() || s.unselected[c.ParentID()] {
		return false
	}
	parent, ok := c.Above()
	if !ok {
		return false
	}
	follows := s.startsAt(parent) && (s.matches(parent) || s.followsAncestor(parent))
	s.unselected[parent.ID] = !follows
	return follows
}

// startsAt reports whether the action is meant for a job or, if it includes them, its descendants.
// Those may be running although the job is already paused.
func (s *Selection) startsAt(c fsm.Candidate) bool {
	below := s.descendants && s.Action != fsmpb.Bulk_DELETE && !c.State().Ended() && c.MayHaveChildren()
	return below || s.applies(c)
}

// applies reports whether the action is meant for a job in this state.
func (s *Selection) applies(c fsm.Candidate) bool {
	state := c.State()
	// Somebody has decided against a canceled job, so it runs again only if the filter names it.
	namesCanceled := s.named != nil || s.query.State == fsm.JobCanceled
	retryable := state == fsm.JobFailure || (state == fsm.JobCanceled && namesCanceled)
	switch s.Action {
	case fsmpb.Bulk_CANCEL:
		return !state.Ended()
	case fsmpb.Bulk_RETRY_NOW:
		inBackoff := func(d fsm.StepActivity) bool { return d.Activity == fsm.ActivityRetry }
		return slices.ContainsFunc(c.Summary().Steps, inBackoff) || s.query.Activity == fsm.ActivityThrottled
	case fsmpb.Bulk_RETRY:
		return retryable
	case fsmpb.Bulk_REWIND:
		return retryable || !state.Ended()
	case fsmpb.Bulk_START:
		return c.Fits(&fsm.JobFilter{Scheduled: true})
	case fsmpb.Bulk_PAUSE:
		return state == fsm.JobRunning
	case fsmpb.Bulk_RESUME:
		return state == fsm.JobPaused
	}
	return state.Ended()
}

// choose returns what to propose for a matching job, or nil if the action does not apply to it.
func (s *Selection) choose(c fsm.Candidate) *fsmpb.BulkJob {
	if !s.startsAt(c) {
		return nil
	}
	if s.named != nil { // a call for one job has none of the safeguards below
		return c.Selected(nil)
	}
	selected := c.Selected(s.query.IdleStep(c))
	replaced := false
	if s.reruns() {
		replaced, selected.Rejection = c.Replaced()
	}
	switch {
	case replaced:
		return nil
	case selected.Rejection != "":
	case s.Action == fsmpb.Bulk_RETRY && c.LeftToParent(s.cutoffMS):
		// An earlier batch may have retried its parent. A rejection would advise doing the work again.
		return nil
	case s.Action == fsmpb.Bulk_REWIND:
		selected.From, selected.Rejection = c.Rewind(s.from)
		if selected.From == nil && selected.Rejection == "" {
			return nil
		}
	case s.Action == fsmpb.Bulk_CANCEL && inCompensation(c):
		// Otherwise, repeating a cancellation would abort the refunds that the first one has started.
		selected.Rejection = fmt.Sprintf(
			"job %s compensates another job: to stop that, cancel it by its ID, with --force", c.ID)
	case s.Action == fsmpb.Bulk_DELETE && c.FamilyActive():
		selected.Rejection = fmt.Sprintf(
			"job %s is being compensated, or is part of a job that has not finished: delete it later", c.ID)
	}
	return selected
}

// selects reports whether a relative is selected in its own right, unless it follows an ancestor.
func (s *Selection) selects(c fsm.Candidate) bool {
	if !s.matches(c) {
		return false
	}
	selected := s.choose(c)
	return selected != nil && selected.Rejection == ""
}

func inCompensation(c fsm.Candidate) bool {
	if c.Compensates() {
		return true
	}
	parent, ok := c.Above()
	return ok && inCompensation(parent)
}
