package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// The default and the maximum number of entries in a page of a journal.
const (
	journalPage    = 100
	journalPageMax = 1000
)

var _ = declare("ListJournal", policy{roles: authz.Read | authz.Work, scope: authz.Namespace})

// ListJournal lists what a durable function has recorded.
func (s *server) ListJournal(ctx context.Context, req *apiv1.ListJournalRequest) (*apiv1.ListJournalResponse, error) {
	running := false
	res, err := serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListJournal,
		func(v *fsm.View, q *apiv1.ListJournalRequest) (res *apiv1.ListJournalResponse, err error) {
			if err := mayReadStep(ctx, v, q.GetId(), q.GetNamespace(), q.GetStep()); err != nil {
				return nil, err
			}
			res, running, err = listJournal(v, q)
			return res, err
		})
	if err == nil && running && req.GetWithCurrent() {
		s.addRunningStep(ctx, req, res)
	}
	return res, err
}

// addRunningStep adds what only the leader knows. The journal is of use without it, so it does not
// wait long.
func (s *server) addRunningStep(ctx context.Context, req *apiv1.ListJournalRequest, res *apiv1.ListJournalResponse) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	get := &apiv1.GetJobRequest{Id: req.GetId(), Namespace: req.GetNamespace()}
	status, err := s.GetJob(ctx, get)
	if err != nil {
		return
	}
	for _, step := range status.GetJob().GetSteps() {
		if p := step.GetProgress().GetStep(); step.GetName() == res.Step && p.GetNumber() == res.Count+1 {
			res.Current = &apiv1.JournalEntry{Number: p.Number, Kind: "step", Name: p.Name, Occurrence: p.Occurrence, State: "STARTED", StartedMs: p.StartedMs}
		}
	}
}

func listJournal(v *fsm.View, q *apiv1.ListJournalRequest) (_ *apiv1.ListJournalResponse, running bool, _ error) {
	id, err := existingJob(v, q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, false, err
	}
	if len(q.GetNumbers()) > journalPageMax {
		return nil, false, convert.Invalid("numbers has %d entries; the maximum is %d", len(q.GetNumbers()), journalPageMax)
	}
	page, err := v.Journal(id, fsm.JournalQuery{
		Step: q.GetStep(), After: q.GetAfter(), Tail: q.GetTail(), Numbers: q.GetNumbers(),
		Limit: int(min(cmp.Or(q.GetPageSize(), journalPage), journalPageMax)),
	})
	if err != nil {
		return nil, false, err
	}
	res := convert.Journal(page, q.GetWithValues())
	res.Index = v.Index()
	if q.GetWithCurrent() {
		res.Current = convert.FailingStep(page)
	}
	return res, page.Running, nil
}

// writeJournals passes the writes of durable functions to the engine. Malformed ones are rejected
// here, and large ones are deferred while the disks are nearly full.
func (w *workerConn) writeJournals(ctx context.Context, writes []*apiv1.JournalWrite) error {
	if len(writes) == 0 {
		return nil
	}
	var scope []string
	a := authz.FromContext(ctx)
	if a.ScopedToQueues() {
		scope = a.Scope.Queues
	}
	var diskFull *fsm.Refusal
	if eng, leading := w.s.host.Leading(); leading {
		diskFull = eng.RefusesResult(false)
	}
	cmds, fences := make([]*fsmpb.Command, 0, len(writes)), make([]fsm.Fence, 0, len(writes))
	var rejected engine.Acks
	for _, write := range writes {
		f := convert.ParseFence(write.GetFence())
		hasValues := w.inlineValues(write)
		cmd, refusal := convert.ParseJournalWrite(w.out.Session(), write, scope)
		if !hasValues {
			refusal = errUploadLost
		}
		if refusal == nil && a.Role == fsm.RoleBackup && slices.ContainsFunc(write.GetRecords(), hasGraph) {
			refusal = convert.Refuse(fsm.CodeInvalid, "a worker with the role backup cannot make calls or register compensations")
		}
		if refusal == nil && diskFull != nil && write.SizeVT() > smallResult {
			refusal = diskFull
		}
		if refusal != nil {
			rejected.Fences, rejected.Writes = append(rejected.Fences, f), append(rejected.Writes, write.GetSequence())
			rejected.Answers = append(rejected.Answers, fsm.Answer{Refusal: refusal})
			continue
		}
		cmds, fences = append(cmds, cmd), append(fences, f)
	}
	w.out.Answer(rejected)
	w.disturbIncoming(cmds, fences)
	return w.out.WriteJournals(ctx, cmds, fences)
}

func hasGraph(r *apiv1.JournalRecord) bool { return len(r.GetGraph()) > 0 }
