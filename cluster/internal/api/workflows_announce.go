package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	maxExampleBytes     = 4 << 10
	maxAnnounceWarnings = 20
)

var _ = declare("AnnounceWorkflows", policy{roles: authz.Work, scope: authz.Namespace, queues: checkedByHandler})

// AnnounceWorkflows stores the workflows that a worker may announce, and warns about the others.
func (s *server) AnnounceWorkflows(
	ctx context.Context, req *apiv1.AnnounceWorkflowsRequest,
) (*apiv1.AnnounceWorkflowsResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.AnnounceWorkflows, s.announceWorkflows)
}

func (s *server) announceWorkflows(
	ctx context.Context, eng *engine.Engine, q *apiv1.AnnounceWorkflowsRequest,
) (*apiv1.AnnounceWorkflowsResponse, error) {
	if err := s.pacer.Wait(ctx); err != nil {
		return nil, err
	}
	a := &announcement{s: s, actor: authz.FromContext(ctx), session: s.resumableSession(ctx, eng, q.GetSession())}
	c, err := withView(ctx, s, q, a.command)
	res := &apiv1.AnnounceWorkflowsResponse{Warnings: a.warnings}
	if err != nil || len(c.Workflows) == 0 {
		return res, err
	}
	propose := func(c *fsmpb.AnnounceWorkflows) error {
		_, _, err := eng.JobCommand(engine.For(ctx, a.namespace), &fsmpb.Command{Kind: &fsmpb.Command_AnnounceWorkflows{AnnounceWorkflows: c}})
		return err
	}
	// Only the first worker of a release puts its graphs into the log.
	if a.stored && propose(&fsmpb.AnnounceWorkflows{Session: c.Session, Release: c.Release}) == nil {
		return res, nil
	}
	return res, propose(c)
}

// announcement checks what one worker announces.
type announcement struct {
	s       *server
	actor   *authz.Actor
	session uint64

	namespace string
	version   string
	warnings  []string
	stored    bool // another session has the same release
}

func (a *announcement) command(v *fsm.View, q *apiv1.AnnounceWorkflowsRequest) (*fsmpb.AnnounceWorkflows, error) {
	session, err := v.Session(a.session)
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, convert.Refuse(fsm.CodeNotFound, "the session has ended: open a new one")
	} else if err != nil {
		return nil, err
	}
	a.namespace = session.Namespace
	a.version = session.Version
	c, seen, room := &fsmpb.AnnounceWorkflows{Session: a.session}, map[string]bool{}, uint64(fsm.MaxAnnouncedBytes)
	for _, given := range q.GetWorkflows() {
		w, err := a.check(v, given, room)
		if err == nil && seen[w.Name] {
			err = errors.New("the worker has another workflow of that name")
		}
		if err == nil {
			c.Workflows, seen[w.Name], room = append(c.Workflows, w), true, room-fsm.AnnouncedBytes(w)
		} else if !given.GetTask() && len(a.warnings) < maxAnnounceWarnings { // a task can be started by name anyway
			a.warnings = append(a.warnings, fmt.Sprintf("workflow %.255q: %.1000v", given.GetName(), err))
		}
	}
	slices.SortFunc(c.Workflows, func(a, b *fsmpb.Workflow) int { return strings.Compare(a.Name, b.Name) })
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(&fsmpb.AnnounceWorkflows{Workflows: c.Workflows})
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(encoded)
	c.Release = sum[:16]
	a.stored, err = v.HasRelease(a.namespace, c.Release)
	return c, err
}

func (a *announcement) check(v *fsm.View, given *apiv1.Workflow, room uint64) (w *fsmpb.Workflow, err error) {
	w = &fsmpb.Workflow{Name: given.GetName()}
	if example := given.GetExample(); len(example) <= maxExampleBytes && json.Valid([]byte(example)) {
		w.Example = example
	}
	switch {
	case !dag.ValidName(w.Name):
		return nil, errors.New("the name is invalid")
	case a.actor.Role == fsm.RoleBackup:
		return nil, errors.New("the role backup cannot announce it")
	case !given.GetTask():
		if err := a.setGraph(w, given); err != nil {
			return nil, err
		}
	}
	if fsm.AnnouncedBytes(w) > room {
		return nil, fmt.Errorf("the workflows of a worker are limited to %d MiB", fsm.MaxAnnouncedBytes>>20)
	}
	return w, cmp.Or(a.checkReplaced(v, w.Name, ""), a.checkReplaced(v, w.Name, a.version))
}

func (a *announcement) setGraph(w *fsmpb.Workflow, given *apiv1.Workflow) (err error) {
	w.Graph = given.GetGraph()
	if err := a.s.graphs.check(w.Graph); err != nil {
		return err
	}
	if known, _ := a.s.graphs.lookup(w.Graph); known.name != w.Name {
		return errors.New("its graph has another name")
	}
	defaults := &apiv1.JobOptions{TimeoutMs: given.GetOptions().GetTimeoutMs(), NoDefaults: given.GetOptions().GetNoDefaults()}
	if w.Options, err = convert.ParseJobOptions(defaults, nil); err != nil {
		return err
	}
	return a.checkQueues(a.s.pinQueues(a.actor, a.namespace, &w.Graph))
}

// checkReplaced keeps a scoped worker from taking over a name whose jobs run in other queues.
func (a *announcement) checkReplaced(v *fsm.View, name, version string) error {
	if !a.actor.ScopedToQueues() {
		return nil
	}
	old, err := v.PinnedWorkflow(a.namespace, name, version)
	if errors.Is(err, fsm.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	replaced := &affectedQueues{s: a.s, namespace: a.namespace}
	replaced.addGraph(fsm.GraphOf(old))
	if err := a.checkQueues(replaced.queues); err != nil {
		return fmt.Errorf("it would replace one in other queues: %w", err)
	}
	return nil
}

func (a *announcement) checkQueues(queues []string) error {
	if r := a.actor.Check(policyByPath[apiv1connect.FanfoldWorkProcedure].rule(), &authz.Target{Namespace: a.namespace, Queues: queues}); r != nil {
		return r
	}
	return nil
}
