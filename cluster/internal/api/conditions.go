package api

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// condition is what a request expects of the settings that it replaces. The state machine checks
// it from fsm.VersionConditions. Before, an entry must not have it, so the leader checks it against
// its own state. That misses a concurrent change, and rejects a repeated request.
type condition struct {
	createOnly bool
	revision   string
}

// maxRevisionBytes is the length of a revision, with room to spare.
const maxRevisionBytes = 64

// admit returns the condition for a command's entry. what names the command's subject.
func (s *server) admit(want condition, what string, command proto.Message) (condition, error) {
	switch {
	case want.createOnly && want.revision != "":
		return want, convert.Invalid("create_only and expected_revision exclude each other")
	case len(want.revision) > maxRevisionBytes:
		return want, convert.Invalid("expected_revision must be a revision that the cluster has returned")
	case want == condition{} || s.host.Machine().Version() >= fsm.VersionConditions:
		return want, nil
	}
	v := s.host.Machine().View()
	defer v.Close()
	if r := fsm.CheckRevision(want, what, currentRevision(v, command), false); r != nil {
		return want, r
	}
	return condition{}, nil
}

func (c condition) GetCreateOnly() bool         { return c.createOnly }
func (c condition) GetExpectedRevision() string { return c.revision }

// currentRevision returns the revision of what a command sets, or "" if that does not exist.
func currentRevision(v *fsm.View, command proto.Message) string {
	switch c := command.(type) {
	case *fsmpb.SetQueue:
		q, _ := v.Queue(c.Namespace, c.Queue)
		return q.Revision
	case *fsmpb.SetNamespace:
		n, _ := v.Namespace(c.Name)
		return n.Quota.Revision()
	case *fsmpb.SetSchedule:
		if s, err := v.Schedule(c.Namespace, c.Name); err == nil {
			return s.Revision
		}
	case *fsmpb.Limit:
		limits, _ := v.Limits(c.Namespace)
		for _, view := range limits {
			l := view.Limit
			if l.Scope == c.Scope && l.Name == c.Name && l.Kind == c.Kind && l.PerPartition == c.PerPartition {
				return view.Revision
			}
		}
	case *fsmpb.SetWebhook:
		if s, err := v.Source(c.Name.Namespace, c.Name.GetSource()); err == nil {
			return s.Revision
		}
		endpoints, _ := v.Endpoints(c.Name.Namespace)
		for _, e := range endpoints {
			if e.Name == c.Name.GetEndpoint() {
				return e.Revision
			}
		}
	}
	return ""
}

// admitWait is admit for the wait that a signal answers.
func (s *server) admitWait(c *fsmpb.SendSignal, wait uint64) (uint64, error) {
	switch {
	case wait == 0:
		return 0, nil
	case len(c.Job) == 0:
		return 0, convert.Invalid("a signal for one wait needs the job's ID")
	case s.host.Machine().Version() >= fsm.VersionConditions:
		return wait, nil
	}
	v := s.host.Machine().View()
	defer v.Close()
	j, err := v.Job(fsm.JobID(c.Job))
	if err != nil {
		return 0, err
	}
	isOpen := slices.ContainsFunc(j.Steps, func(s fsm.StepView) bool { return s.Wait == wait })
	if !isOpen || slices.Contains(v.BufferedNames(j.ID), c.Name) {
		return 0, convert.Refuse(fsm.CodeConflict, "the wait for this signal has ended, or has been answered")
	}
	return 0, nil
}

// checkLimitValues rejects the values that the state machine would drop. Whoever gives a period
// means a rate.
func checkLimitValues(q *apiv1.SetLimitRequest) error {
	switch l := q.GetLimit(); {
	case l.GetKind() == "CONCURRENCY" && l.GetPeriodMs() != 0:
		return convert.Invalid("a concurrency limit has no period: omit it, or choose a rate or a window")
	case l.GetKind() != "RATE" && l.GetBurst() > 1:
		return convert.Invalid("only a rate has a burst")
	case l.GetKind() == "PAUSE" && (q.GetCreateOnly() || q.GetExpectedRevision() != ""):
		return convert.Invalid("a pause has no revision: omit create_only and expected_revision")
	}
	return nil
}

var _ jobdetail.Adviser = (*server)(nil)

// Permits serves the dashboard. It only decides what a page offers: each call is checked again.
func (s *server) Permits(ctx context.Context, request proto.Message) bool {
	p := policyByRequest[request.ProtoReflect().Descriptor().FullName()]
	return authz.FromContext(ctx).Check(p.rule(), nil) == nil
}

// ChangeQuestions serves the dashboard. It needs the permissions of ChangeInput.
func (s *server) ChangeQuestions(ctx context.Context, q *apiv1.ChangeInputRequest) ([]*apiv1.Question, error) {
	if err := s.authorize(ctx, q); err != nil {
		return nil, s.fail(err)
	}
	id, err := s.jobIn(q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, s.fail(err)
	}
	v := s.host.Machine().View()
	defer v.Close()
	questions, _, err := v.RefuseChange(id, q.GetStep(), nil)
	var preview apiv1.PreviewRerunResponse
	convert.AddQuestions(&preview, questions, nil)
	return preview.Questions, err
}
