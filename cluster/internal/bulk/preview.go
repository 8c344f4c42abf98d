package bulk

import (
	"errors"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxNamedJobs limits the IDs of one request.
const maxNamedJobs = 1000

// page collects one response of a preview.
type page struct {
	*Selection
	view    *fsm.View
	res     *apiv1.PreviewBulkResponse
	counts  map[string]*apiv1.BulkCount
	effects *effects
}

// Preview answers one page of a dry run.
func Preview(
	m *fsm.Machine, v *fsm.View, namespace string, q *apiv1.PreviewBulkRequest,
) (*apiv1.PreviewBulkResponse, error) {
	s, err := parsePreview(m, namespace, q)
	if err != nil {
		return nil, err
	}
	s.isDryRun = true
	if s.cutoffMS == 0 {
		s.cutoffMS = v.NowMS()
	}
	// No successful job waits. And a preview that read the inputs of all successful jobs, oldest
	// first, would run out of time before it reached the jobs that the action changes.
	s.countsSkipped = !q.GetOperation().GetFilter().GetWaiting() && !s.query.ReadsInputs()
	p := page{
		Selection: s, res: &apiv1.PreviewBulkResponse{Cutoff: s.cutoffMS}, counts: map[string]*apiv1.BulkCount{},
		view: v,
	}
	if p.effects, err = newEffects(s, q.GetCounted()); err != nil {
		return nil, err
	}
	p.effects.reject = p.reject
	if s.named != nil {
		err = p.addNamed(v)
	} else {
		err = p.addScanned(v, q.GetPageToken())
	}
	p.res.Effects = p.effects.finish()
	return p.res, err
}

func parsePreview(m *fsm.Machine, namespace string, q *apiv1.PreviewBulkRequest) (*Selection, error) {
	op := q.GetOperation()
	switch {
	case len(q.GetJobs()) == 0:
		return Parse(m, namespace, op)
	case len(q.GetJobs()) > maxNamedJobs:
		return nil, invalid("a preview names at most %d jobs", maxNamedJobs)
	case op.GetFilter() != nil || op.GetAll() || op.GetDescendants() || op.GetTopLevel():
		return nil, invalid("a preview that names its jobs takes no filter")
	}
	s, err := Parse(m, namespace, &apiv1.BulkOperation{
		Action: op.GetAction(), All: true, Force: op.GetForce(), Answers: op.GetAnswers(),
	})
	if err != nil {
		return nil, err
	}
	s.descendants = false // a call pauses or resumes only its own job
	s.named = map[fsm.JobID]bool{}
	for _, text := range q.GetJobs() {
		id, err := fsm.ParseJobID(text)
		if err != nil {
			return nil, invalid("invalid job ID %.64q", text)
		}
		s.named[id] = true
	}
	return s, nil
}

func (p page) addScanned(v *fsm.View, token string) (err error) {
	var after fsm.JobID
	if token != "" {
		if after, err = fsm.ParseJobID(token); err != nil {
			return invalid("invalid page_token: use the token from the previous response")
		}
	}
	next, err := p.scan(v, after, p.add)
	p.res.Unsearched = p.unsearched
	p.res.UnsearchedJob = p.unsearchedJob
	if !next.IsZero() {
		p.res.NextPageToken = next.String()
	}
	return err
}

// addNamed ignores the jobs that the namespace does not have.
func (p page) addNamed(v *fsm.View) error {
	jobs := v.Summarizer()
	for id := range p.named {
		_, err := jobs.Test(id, func(c fsm.Candidate) bool {
			return c.Fits(&p.query.Stored) && !p.followsAncestor(c) && p.add(c, p.propose(c))
		})
		if err != nil && !errors.Is(err, fsm.ErrNotFound) {
			return err
		}
	}
	return nil
}

// add counts a matching job. It is a callback of Selection.scan.
func (p page) add(c fsm.Candidate, selected *fsmpb.BulkJob) bool {
	switch workflow := c.Workflow(); {
	case selected == nil:
		p.res.Skipped++
		return true
	case selected.Rejection != "":
		p.reject(selected.Rejection)
		return true
	case p.Action == fsmpb.Bulk_RETRY && p.rejectsRetry(c):
		return true
	case p.Action == fsmpb.Bulk_DELETE && c.KeptForParent(p.selects):
		p.reject(fmt.Sprintf("job %s is a child of job %s, which may still compensate it", c.ID, c.ParentID()))
		return true
	case p.effects.staysAtBreakpoint(c, share{weight: 1}):
	case !p.applies(c): // only its descendants change
	case p.counts[workflow] == nil:
		p.counts[workflow] = &apiv1.BulkCount{Workflow: workflow, Jobs: 1, Example: c.ID.String()}
		p.res.Workflows = append(p.res.Workflows, p.counts[workflow])
	default:
		p.counts[workflow].Jobs++
	}
	p.addSample(c)
	passesKey := p.effects.add(c)
	p.warn(c, p.warning(c, selected, passesKey))
	return true
}

// reject counts and lists a job that the operation will skip.
func (p page) reject(why string) {
	p.res.Rejected++
	p.res.LastRejection = convert.ValidUTF8(why)
	if len(p.res.Rejections) < statusview.MaxRejections {
		p.res.Rejections = append(p.res.Rejections, p.res.LastRejection)
	}
}

// rejectsRetry counts a job whose compensation is stuck, and reports whether it has. Other
// obstacles do not count, because they may pass, and the operation waits for some of them.
func (p page) rejectsRetry(c fsm.Candidate) bool {
	if !hasStuckCompensation(c) {
		return false
	}
	r := p.view.MayRetry(c.ID)
	if r != nil {
		p.reject(wording.Text(r.Message))
	}
	return r != nil
}

// hasStuckCompensation reports whether the compensation job of a job has failed or was canceled,
// or a stuck compensation is still owed to the job.
func hasStuckCompensation(c fsm.Candidate) bool {
	by, ok := c.CompensationJob()
	return (ok && by.State().Ended() && by.State() != fsm.JobSuccess) || c.OwedCompensation()
}

// warn counts a job unless its warning is "".
func (p page) warn(c fsm.Candidate, warning string) {
	if warning == "" {
		return
	}
	p.res.Warned++
	id := c.ID.String()
	p.res.LastWarning = "job " + id + ": " + strings.TrimPrefix(warning, "job "+id+" was ")
}

// warning returns what the effects do not say about a selected job, or "".
func (p page) warning(c fsm.Candidate, selected *fsmpb.BulkJob, passesKey bool) string {
	switch {
	case p.reruns():
		return c.RetryWarning(selected.From)
	case passesKey && p.named == nil && p.version < fsm.VersionCancelKeys:
		return "until the cluster's upgrade is finished, jobs that wait for its key may run before they are " +
			"canceled: pause them first"
	case p.Action == fsmpb.Bulk_DELETE && c.MayHaveFormerChildren():
		return "child jobs of its earlier runs are neither counted nor deleted; --part-of selects them"
	}
	return ""
}
