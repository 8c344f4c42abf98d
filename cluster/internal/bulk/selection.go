// Package bulk selects the jobs of bulk operations. The leader scans its state for them and proposes
// them in batches (Run), and the state machine applies the action and keeps the progress; see
// fsm/dead/bulk.go. A dry run (Selection.Preview) is the same scan without the proposals.
package bulk

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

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

	query     *jobindex.Query
	from      string
	attribute string // the search text in lower case, if it has the form NAME=VALUE
	cutoffMS  int64
}

func invalid(format string, args ...any) error {
	return &fsm.Refusal{Code: fsm.CodeInvalid, Message: fmt.Sprintf(format, args...)}
}

// Parse validates an operation.
func Parse(m *fsm.Machine, namespace string, op *apiv1.BulkOperation) (*Selection, error) {
	s := &Selection{
		Action: fsmpb.Bulk_Action(fsmpb.Bulk_Action_value[op.GetAction()]), from: op.GetFrom(), cutoffMS: op.GetCutoff(),
	}
	switch rewind := s.Action == fsmpb.Bulk_REWIND; {
	case s.Action == fsmpb.Bulk_UNSPECIFIED:
		return nil, invalid("invalid action %.32q: use CANCEL, RETRY_NOW, RETRY, REWIND, PAUSE, RESUME or DELETE",
			op.GetAction())
	case rewind && s.from == "":
		return nil, invalid("a rewind needs the journal entry to start from")
	case !rewind && (s.from != "" || op.GetResend()):
		return nil, invalid("from and resend are only for the action REWIND")
	case op.GetCutoff() < 0:
		return nil, invalid("invalid cutoff: use that of a preview")
	case proto.Size(op) > maxOperationBytes:
		return nil, invalid("a filter has at most %d bytes", maxOperationBytes)
	}
	if err := checkFilter(namespace, op.GetFilter()); err != nil {
		return nil, err
	}
	var err error
	if s.query, err = jobindex.ParseQuery(m, namespace, op.GetFilter()); err != nil {
		return nil, err
	}
	if s.query.Empty() != op.GetAll() {
		return nil, invalid("give either a filter, or \"all\" to select every job of the namespace")
	}
	if text := op.GetFilter().GetText(); strings.Contains(text, "=") {
		s.attribute = strings.ToLower(text)
	}
	return s, nil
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
	scan.After = after
	scan.OldestFirst = true
	scan.Over = func() bool {
		scanned++
		return scanned == maxScanJobs || time.Since(began) > maxScanTime
	}
	declined := false
	next, err = v.Summarizer().Scan(scan, func(c fsm.Candidate) bool {
		declined = s.matches(c) && !s.followsAncestor(c) && !f(c, s.choose(c))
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
	return !c.After(s.cutoffMS) && s.query.Matches(c) && !s.cutsAttribute(c)
}

// cutsAttribute reports whether the search text is only a part of one of the job's attributes, as
// customer=42 is of customer=420. A list may show such a job, but nobody means to change it.
func (s *Selection) cutsAttribute(c fsm.Candidate) (cuts bool) {
	if s.attribute == "" {
		return false
	}
	for name, value := range c.Attributes() {
		pair := strings.ToLower(name + "=" + value)
		if pair == s.attribute {
			return false
		}
		cuts = cuts || strings.Contains(pair, s.attribute)
	}
	return cuts
}

// followsAncestor reports whether the action reaches a child job through a selected ancestor.
// Applied to the child as well, a cancellation could fail the parent, and a retry be rejected.
func (s *Selection) followsAncestor(c fsm.Candidate) bool {
	if s.Action != fsmpb.Bulk_CANCEL && s.Action != fsmpb.Bulk_RETRY || c.Compensates() {
		return false
	}
	parent, ok := c.Above()
	return ok && s.applies(parent.Summary()) && (s.matches(parent) || s.followsAncestor(parent))
}

// applies reports whether the action is meant for a job in this state.
func (s *Selection) applies(job *fsm.Summary) bool {
	// Somebody has decided against a canceled job, so it runs again only if the filter names it.
	retryable := job.State == fsm.JobFailure || job.State == fsm.JobCanceled && s.query.State == fsm.JobCanceled
	switch s.Action {
	case fsmpb.Bulk_CANCEL:
		return !job.State.Ended()
	case fsmpb.Bulk_RETRY_NOW:
		inBackoff := func(d fsm.StepActivity) bool { return d.Activity == fsm.ActivityRetry }
		return slices.ContainsFunc(job.Doing, inBackoff) || s.query.Activity == fsm.ActivityThrottled
	case fsmpb.Bulk_RETRY:
		return retryable
	case fsmpb.Bulk_REWIND:
		return retryable || !job.State.Ended()
	case fsmpb.Bulk_PAUSE:
		return job.State == fsm.JobRunning
	case fsmpb.Bulk_RESUME:
		return job.State == fsm.JobPaused
	}
	return job.State.Ended()
}

// choose returns what to propose for a matching job, or nil if the action does not apply to it.
func (s *Selection) choose(c fsm.Candidate) *fsmpb.BulkJob {
	if !s.applies(c.Summary()) {
		return nil
	}
	selected := c.Selected(s.query.IdleStep(c.Summary()))
	switch {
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
		selected.Rejection = fmt.Sprintf("job %s compensates another job: to stop that, cancel it by its ID", c.ID)
	case s.Action == fsmpb.Bulk_DELETE && c.FamilyActive():
		selected.Rejection = fmt.Sprintf(
			"job %s is being compensated, or is part of a job that has not finished: delete it later", c.ID)
	}
	return selected
}

func inCompensation(c fsm.Candidate) bool {
	if c.Compensates() {
		return true
	}
	parent, ok := c.Above()
	return ok && inCompensation(parent)
}

// warning returns what a retry or rewind of this job alone would warn of, or "".
func (s *Selection) warning(c fsm.Candidate, selected *fsmpb.BulkJob) string {
	runsAgain := s.Action == fsmpb.Bulk_RETRY || s.Action == fsmpb.Bulk_REWIND
	if !runsAgain || selected == nil || selected.Rejection != "" {
		return ""
	}
	return c.RetryWarning(selected.From)
}

// Preview counts the jobs of one scan that starts after an ID.
func (s *Selection) Preview(v *fsm.View, after fsm.JobID) (*apiv1.PreviewBulkResponse, error) {
	if s.cutoffMS == 0 {
		s.cutoffMS = v.NowMS()
	}
	res := &apiv1.PreviewBulkResponse{Cutoff: s.cutoffMS}
	counts := map[string]*apiv1.BulkCount{}
	next, err := s.scan(v, after, func(c fsm.Candidate, selected *fsmpb.BulkJob) bool {
		switch workflow := c.Summary().Workflow; {
		case selected == nil:
			res.Skipped++
		case selected.Rejection != "":
			res.Rejected++
			res.LastRejection = selected.Rejection
		case counts[workflow] == nil:
			counts[workflow] = &apiv1.BulkCount{Workflow: workflow, Jobs: 1, Example: c.ID.String()}
			res.Workflows = append(res.Workflows, counts[workflow])
		default:
			counts[workflow].Jobs++
		}
		if warning := s.warning(c, selected); warning != "" {
			res.Warned++
			res.LastWarning = "job " + c.ID.String() + ": " + warning
		}
		return true
	})
	if !next.IsZero() {
		res.NextPageToken = next.String()
	}
	return res, err
}
