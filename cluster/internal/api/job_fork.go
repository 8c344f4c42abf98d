package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ForkJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: checkedByHandler})

// ForkJob creates a job that resumes from a step of another.
func (s *server) ForkJob(ctx context.Context, req *apiv1.ForkJobRequest) (*apiv1.ForkJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ForkJob, s.forkJob)
}

func (s *server) forkJob(ctx context.Context, eng *engine.Engine, q *apiv1.ForkJobRequest) (*apiv1.ForkJobResponse, error) {
	old, err := s.jobIn(q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	id := fsm.JobID(ulid.Make())
	if q.GetNewId() != "" {
		if id, err = convert.ParseJobID(q.GetNewId()); err != nil {
			return nil, err
		}
	}
	f, err := s.prepareFork(ctx, eng, old, q, q.GetAnswers())
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(f.forks, func(fork []byte) bool { return fsm.JobID(fork) == id }) { // the call is repeated
		return &apiv1.ForkJobResponse{Id: id.String(), Index: f.index}, nil
	}
	if f.refusal != nil {
		return nil, f.refusal
	}
	namespace := f.namespace
	if scope := s.callScope(ctx); scope != nil {
		f.Options.CallScope = scope
	}
	options, err := proto.MarshalOptions{Deterministic: true}.Marshal(f.Options)
	if err != nil {
		return nil, err
	}
	value, err := convert.StoreValue(engine.For(ctx, namespace), eng, f.Input)
	if err != nil {
		return nil, err
	}
	answers, index, err := eng.Submit(ctx, []*fsmpb.SubmitJob{
		{Job: id[:], Namespace: namespace, Graph: f.Graph, Input: value, Options: options},
	})
	if err != nil {
		return nil, err
	}
	if no := answers[0].Refusal; no != nil {
		return nil, no
	}
	return &apiv1.ForkJobResponse{Id: answers[0].Job.String(), Index: index}, nil
}

// forkOptions are the fields that a fork and its dry run have in common.
type forkOptions interface {
	GetFrom() string
	GetInput() *apiv1.Value
	GetResults() map[string][]byte
	GetForce() bool
}

// preparedFork is a fork as of the state at index.
type preparedFork struct {
	*fsm.Fork
	namespace string
	index     uint64
	forks     [][]byte // the original's earlier ones
	questions fsm.Questions
	refusal   *fsm.Refusal
}

// prepareFork checks a fork and builds the new job. It changes nothing.
func (s *server) prepareFork(
	ctx context.Context, eng *engine.Engine, old fsm.JobID, q forkOptions, given *apiv1.Answers,
) (*preparedFork, error) {
	answers, err := convert.Answers(given)
	if err != nil {
		return nil, err
	}
	var input []byte
	if q.GetInput() != nil {
		if input, err = inlineInput("a forked job", q.GetInput()); err != nil {
			return nil, err
		}
	}
	for name, result := range q.GetResults() {
		if !convert.ValidJSON(result) {
			return nil, convert.InvalidJSON(fmt.Sprintf("the result of step %.64q", name), result)
		}
	}
	if _, err := eng.ReadIndex(ctx); err != nil {
		return nil, err
	}
	v := s.host.Machine().View()
	defer v.Close()
	f := &preparedFork{index: v.Index()}
	if f.namespace, _, err = v.JobHead(old); err != nil {
		return nil, err
	}
	options, err := v.Options(old)
	if err != nil {
		return nil, err
	}
	f.forks = options.GetForks()
	if f.Fork, err = v.Fork(old, q.GetFrom(), input, q.GetResults()); err != nil {
		return nil, err
	}
	job := &apiv1.Job{Namespace: f.namespace, Graph: f.Graph}
	if err := s.authorizeJob(authz.FromContext(ctx), job); err != nil {
		return nil, err
	}
	f.Graph = job.Graph
	f.questions, f.refusal = v.AdmitFork(f.Fork, answers, q.GetForce())
	return f, nil
}

// inlineInput validates the new input of a fork or a retry, which subject names.
func inlineInput(subject string, input *apiv1.Value) ([]byte, error) {
	if input.GetBlob() != nil || len(input.GetInline()) > convert.InlineMax {
		return nil, convert.TooLarge(
			"the input of %s is limited to %d bytes: pass a reference to large data", subject, convert.InlineMax)
	}
	value, err := convert.ParseValue("the input", input)
	return value.GetInline(), err
}

// prepareRetry finds the journal entry that a retry starts from, if any, and the retry's warnings.
func (s *server) prepareRetry(
	id fsm.JobID, from string, answers *fsmpb.Answers,
) (cut *fsmpb.JournalCut, note string, err error) {
	v := s.host.Machine().View()
	defer v.Close()
	if from == "" {
		note, _ = v.RetryNote(id) // the retry itself reports a damaged job
	} else if cut, err = v.JournalCut(id, from); err != nil {
		return nil, "", err
	} else if note, err = v.RewindNote(id, cut); err != nil {
		return nil, "", err
	}
	effects, _ := v.RetryEffects(id, from, answers)
	return cut, joinNotes(append(effects.Warnings, note)), s.askBeforeUpgrade(effects)
}

// askBeforeUpgrade refuses a retry in place of its log entry, while the cluster's version is too low for that.
func (s *server) askBeforeUpgrade(effects fsm.RetryEffects) error {
	if effects.Refusal != nil && s.host.Machine().Version() < fsm.VersionAnswers {
		return effects.Refusal
	}
	return nil
}

func joinNotes(notes []string) string {
	notes = slices.DeleteFunc(notes, func(note string) bool { return note == "" })
	return convert.ValidUTF8(strings.Join(notes, "; "))
}

var _ = declare("PreviewRerun", policy{
	roles: authz.Operate, scope: authz.Namespace, queues: readOnly, beforeUpgrade: true,
})

// PreviewRerun is the dry run of RetryJob and ForkJob. It is a method of its own because an older
// node would ignore a dry-run field and perform the retry.
func (s *server) PreviewRerun(
	ctx context.Context, req *apiv1.PreviewRerunRequest,
) (*apiv1.PreviewRerunResponse, error) {
	if req.GetFork() != nil {
		return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PreviewRerun, s.previewFork)
	}
	return serveRead(ctx, s, req, false, apiv1connect.FanfoldClient.PreviewRerun, s.previewRetry)
}

func (s *server) previewRetry(v *fsm.View, q *apiv1.PreviewRerunRequest) (*apiv1.PreviewRerunResponse, error) {
	id, err := s.jobIn(q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	if isRepair(q) {
		return previewRetryWithInput(v, id, q)
	}
	plan, partial, err := v.RetryPlanFrom(id, q.GetRetryFrom())
	if err != nil {
		return nil, err
	}
	answers, err := convert.Answers(q.GetAnswers())
	if err != nil {
		return nil, err
	}
	effects, err := v.RetryEffects(id, q.GetRetryFrom(), answers)
	res := &apiv1.PreviewRerunResponse{
		Steps: convert.RerunSteps(plan), Partial: partial, Index: v.Index(),
		Warnings: effects.Warnings, Signals: effects.Signals,
	}
	convert.AddQuestions(res, effects.Questions, effects.Refusal)
	if err == nil && q.GetRetryFrom() == "" {
		res.Repair, err = repairHint(v, id)
	}
	return res, err
}

func (s *server) previewFork(
	ctx context.Context, eng *engine.Engine, q *apiv1.PreviewRerunRequest,
) (*apiv1.PreviewRerunResponse, error) {
	id, err := s.jobIn(q.GetId(), q.GetNamespace())
	if err == nil {
		err = s.requireVersion(fsm.VersionManageJobs, "forking a job")
	}
	if err != nil {
		return nil, err
	}
	f, err := s.prepareFork(ctx, eng, id, q.GetFork(), q.GetAnswers())
	if err != nil {
		return nil, err
	}
	res := &apiv1.PreviewRerunResponse{Steps: convert.RerunSteps(f.Plan), Warnings: f.Warnings, Index: f.index}
	convert.AddQuestions(res, f.questions, f.refusal)
	return res, nil
}
