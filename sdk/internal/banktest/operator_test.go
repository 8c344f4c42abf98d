package banktest

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// The operator runs the retries and rewinds that Fanfold suggests, without judging them. That includes
// the groups of the dead-letter queue that a problem points to.
var (
	retryCommand = regexp.MustCompile("fanfold job retry (\\w{26})(?: --from '?([^`'-][^`']*?)'?)?( --dry-run)?(?:`|$)")
	bulkCommand  = regexp.MustCompile(`^fanfold (?:bulk retry|dead groups)(?: --workflow (\S+))?( --top-level)?$`)
)

// harmlessStep matches the steps that the operator knows to have no effect.
var harmlessStep = regexp.MustCompile(`(^|/)(alert|pack)(#\d+)?(@\d+)?$`)

// makeRounds follows the advice for all problems and all unfinished jobs.
func (s *shop) makeRounds() {
	for _, p := range s.problems() {
		if !s.follow(p.Command) {
			s.t.Logf("the operator only reads %s: %s", p.Code, p.Command)
		}
	}
	time.Sleep(time.Minute) // a job that was just retried may be held
	for _, job := range s.unfinished() {
		explanation, err := s.client.Explain(s.ctx, job.Id)
		s.must(err)
		for _, reason := range explanation.Reasons {
			if !s.follow(reason.Text) && strings.Contains(reason.Text, "cancel the job") {
				s.t.Logf("the operator cancels %s: %v", job.Id, s.client.Cancel(s.ctx, job.Id, "as advised"))
			}
		}
	}
}

// follow runs the command in a piece of advice, and reports whether there is one.
func (s *shop) follow(advice string) bool {
	if m := bulkCommand.FindStringSubmatch(advice); m != nil {
		// The operator does not wait, because a schedule or a key may hold the operation up.
		q := &apiv1.StartBulkRequest{Jobs: 100, PeriodMs: 1000, Operation: &apiv1.BulkOperation{
			Action: "RETRY", Filter: &apiv1.ListJobsRequest{Workflow: m[1], State: "FAILURE"}, TopLevel: m[2] != "",
		}}
		err := s.client.Call(s.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			_, err := api.StartBulk(ctx, q)
			return err
		})
		s.t.Logf("the operator runs %s: %v", m[0], err)
		return true
	}
	m := retryCommand.FindStringSubmatch(advice)
	if m == nil || m[3] != "" {
		return false
	}
	_, err := s.retry(m[1], m[2])
	s.t.Logf("the operator runs %s: %v", m[0], err)
	if m[2] != "" && err == nil {
		s.rewinds.Add(1)
	}
	return err == nil
}

// retry retries a job, from a journal entry unless that is "", and returns the cluster's note.
func (s *shop) retry(id, entry string) (note string, err error) {
	err = s.client.Call(s.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		answers := new(apiv1.Answers)
		plan, _ := api.PreviewRerun(ctx, &apiv1.PreviewRerunRequest{Id: id, RetryFrom: entry})
		for _, question := range plan.GetQuestions() {
			if harmlessStep.MatchString(question.Step) {
				answers.Repeat = append(answers.Repeat, question.Step)
			}
		}
		res, err := api.RetryJob(ctx, &apiv1.RetryJobRequest{Id: id, From: entry, Answers: answers})
		if err == nil {
			note = res.Note
		}
		return err
	})
	return note, err
}

func (s *shop) problems() (all []*apiv1.Problem) {
	s.must(s.client.Call(s.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListProblems(ctx, &apiv1.ListProblemsRequest{})
		if err == nil {
			all = res.Problems
		}
		return err
	}))
	return slices.DeleteFunc(all, func(p *apiv1.Problem) bool { return p.EndedMs != 0 })
}

func (s *shop) unfinished() (all []*sdk.JobStatus) {
	for job, err := range s.client.List(s.ctx, sdk.JobFilter{State: sdk.Running}) {
		s.must(err)
		all = append(all, job)
	}
	return all
}

// reported reports whether the list of problems leads the operator to a refund that was refused.
func (s *shop) reported(refund *sdk.TaskInfo) bool {
	listed := false
	for dead, err := range s.client.Dead(s.ctx, sdk.DeadFilter{Workflow: refund.Workflow}) {
		s.must(err)
		listed = listed || dead.Id == refund.Job
	}
	return listed && slices.ContainsFunc(s.problems(), func(p *apiv1.Problem) bool {
		words := strings.Fields(p.Command)
		covers := p.Command == "fanfold dead list" || slices.Contains(words, refund.Workflow)
		return p.Code == "NOT_COMPENSATED" && p.Severe && covers
	})
}
